"""Parts of requests that WebDAV, CalDAV and CardDAV have in common."""

LOCK = "<lockinfo><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>"


def to(path):
    return {"destination": path}


def patch(name, value="1"):
    return f"<propertyupdate><set><prop><{name}>{value}</{name}></prop></set></propertyupdate>"


def report(name, wanted, more=""):
    return f"<{name}><prop><{wanted}/></prop>{more}</{name}>"


def sync(wanted):
    return report("sync-collection", wanted, "<sync-token/><sync-level>1</sync-level>")


def make(kind):
    types = f"<resourcetype><collection/><{kind}/></resourcetype>"
    return f"<mkcol><set><prop>{types}</prop></set></mkcol>"

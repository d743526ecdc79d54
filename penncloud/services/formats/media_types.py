"""Media types of files, by the extension of their name.

The module `mimetypes` is not used, because its answers depend on the machine and the version of Python.
"""

from __future__ import annotations

from typing import Final

UNKNOWN: Final = "application/octet-stream"

_OFFICE: Final = "application/vnd.openxmlformats-officedocument."
_OPEN_DOCUMENT: Final = "application/vnd.oasis.opendocument."

_EXTENSIONS: Final = {
    # Documents
    "application/pdf": "pdf",
    "application/postscript": "ps eps ai",
    "application/rtf": "rtf",
    "application/msword": "doc dot wiz",
    "application/vnd.ms-excel": "xls xlt xla xlb",
    "application/vnd.ms-powerpoint": "ppt pot pps ppa pwz",
    _OFFICE + "wordprocessingml.document": "docx",
    _OFFICE + "wordprocessingml.template": "dotx",
    _OFFICE + "spreadsheetml.sheet": "xlsx",
    _OFFICE + "spreadsheetml.template": "xltx",
    _OFFICE + "presentationml.presentation": "pptx",
    _OFFICE + "presentationml.slideshow": "ppsx",
    _OFFICE + "presentationml.template": "potx",
    "application/vnd.ms-word.document.macroEnabled.12": "docm",
    "application/vnd.ms-word.template.macroEnabled.12": "dotm",
    "application/vnd.ms-excel.sheet.macroEnabled.12": "xlsm",
    "application/vnd.ms-excel.sheet.binary.macroEnabled.12": "xlsb",
    "application/vnd.ms-excel.template.macroEnabled.12": "xltm",
    "application/vnd.ms-excel.addin.macroEnabled.12": "xlam",
    "application/vnd.ms-powerpoint.presentation.macroEnabled.12": "pptm",
    "application/vnd.ms-powerpoint.slideshow.macroEnabled.12": "ppsm",
    "application/vnd.ms-powerpoint.template.macroEnabled.12": "potm",
    "application/vnd.ms-visio.drawing": "vsdx",
    "application/vnd.visio": "vsd",
    "application/vnd.ms-project": "mpp",
    "application/msaccess": "mdb accdb",
    "application/onenote": "one",
    "application/vnd.ms-xpsdocument": "xps",
    "application/oxps": "oxps",
    _OPEN_DOCUMENT + "text": "odt",
    _OPEN_DOCUMENT + "text-template": "ott",
    _OPEN_DOCUMENT + "text-master": "odm",
    _OPEN_DOCUMENT + "text-flat-xml": "fodt",
    _OPEN_DOCUMENT + "spreadsheet": "ods",
    _OPEN_DOCUMENT + "spreadsheet-template": "ots",
    _OPEN_DOCUMENT + "spreadsheet-flat-xml": "fods",
    _OPEN_DOCUMENT + "presentation": "odp",
    _OPEN_DOCUMENT + "presentation-template": "otp",
    _OPEN_DOCUMENT + "presentation-flat-xml": "fodp",
    _OPEN_DOCUMENT + "graphics": "odg",
    _OPEN_DOCUMENT + "graphics-template": "otg",
    _OPEN_DOCUMENT + "graphics-flat-xml": "fodg",
    _OPEN_DOCUMENT + "formula": "odf",
    _OPEN_DOCUMENT + "chart": "odc",
    _OPEN_DOCUMENT + "base": "odb",
    "application/vnd.apple.pages": "pages",
    "application/vnd.apple.numbers": "numbers",
    "application/vnd.apple.keynote": "key keynote",
    "application/vnd.wordperfect": "wpd",
    "application/x-dvi": "dvi",
    # Books
    "application/epub+zip": "epub",
    "application/x-mobipocket-ebook": "mobi",
    "application/vnd.amazon.mobi8-ebook": "azw3",
    "application/x-fictionbook+xml": "fb2",
    "application/vnd.comicbook+zip": "cbz",
    "application/vnd.comicbook-rar": "cbr",
    "image/vnd.djvu": "djvu djv",
    # Mail, calendars and contacts
    "message/rfc822": "eml mht mhtml nws",
    "application/mbox": "mbox",
    "application/vnd.ms-outlook": "msg",
    "text/calendar": "ics",
    "text/vcard": "vcf vcard",
    # Text and source code
    "text/plain": (
        "txt text log rst adoc org srt ass ssa bib toml yaml yml ini cfg conf properties diff patch sql"
        " bat cmd ps1 bash ksh zsh c h cc cpp cxx hpp cs go java kt lua pl r rb rs scala swift jsx tsx"
        " ts"  # TypeScript is more common than MPEG streams.
    ),
    "text/markdown": "md markdown",
    "text/csv": "csv",
    "text/tab-separated-values": "tsv",
    "text/html": "html htm",
    "text/css": "css",
    "text/javascript": "js mjs cjs",
    "text/xml": "xml",
    "text/vtt": "vtt",
    "text/n3": "n3",
    "text/richtext": "rtx",
    "text/x-python": "py",
    "text/x-setext": "etx",
    "text/x-sgml": "sgm sgml",
    "application/json": "json",
    "application/manifest+json": "webmanifest",
    "application/x-ipynb+json": "ipynb",
    "application/xhtml+xml": "xhtml",
    "application/xml": "xsl xsd rdf wsdl xpdl",
    "application/rss+xml": "rss",
    "application/atom+xml": "atom",
    "application/n-quads": "nq",
    "application/n-triples": "nt",
    "application/trig": "trig",
    "application/x-httpd-php": "php",
    "application/x-sh": "sh",
    "application/x-csh": "csh",
    "application/x-tcl": "tcl",
    "application/x-tex": "tex",
    "application/x-latex": "latex",
    "application/x-texinfo": "texi texinfo",
    "application/x-troff": "roff tr",
    "application/x-troff-man": "man",
    # Images
    "image/jpeg": "jpg jpeg jpe jfif",
    "image/png": "png apng",
    "image/gif": "gif",
    "image/webp": "webp",
    "image/avif": "avif",
    "image/heic": "heic",
    "image/heif": "heif hif",
    "image/jxl": "jxl",
    "image/jp2": "jp2",
    "image/bmp": "bmp",
    "image/tiff": "tif tiff",
    "image/svg+xml": "svg",
    "image/vnd.microsoft.icon": "ico",
    "image/vnd.adobe.photoshop": "psd",
    "image/vnd.dwg": "dwg",
    "image/vnd.dxf": "dxf",
    "image/emf": "emf",
    "image/wmf": "wmf",
    "image/x-xcf": "xcf",
    "image/x-tga": "tga",
    "image/x-portable-anymap": "pnm",
    "image/x-portable-bitmap": "pbm",
    "image/x-portable-graymap": "pgm",
    "image/x-portable-pixmap": "ppm",
    "image/x-xbitmap": "xbm",
    "image/x-xpixmap": "xpm",
    # Raw photos. Nextcloud's apps know all of them by this type.
    "image/x-dcraw": "3fr arw cr2 cr3 crw dcr dng erf iiq k25 kdc mef nef nrw orf pef raf rw2 sr2 srf srw",
    # Audio
    "audio/mpeg": "mp3 mp2",
    "audio/mp4": "m4a m4b",
    "audio/aac": "aac adts loas",
    "audio/ogg": "ogg oga opus",
    "audio/flac": "flac",
    "audio/x-wav": "wav",
    "audio/x-aiff": "aif aiff aifc",
    "audio/webm": "weba",
    "audio/amr": "amr",
    "audio/basic": "au snd",
    "audio/midi": "mid midi",
    "audio/x-caf": "caf",
    "audio/x-matroska": "mka",
    "audio/x-ms-wma": "wma",
    "audio/x-pn-realaudio": "ra",
    "application/vnd.apple.mpegurl": "m3u m3u8",
    # Video
    "video/mp4": "mp4 m4v",
    "video/quicktime": "mov qt",
    "video/webm": "webm",
    "video/ogg": "ogv",
    "video/x-matroska": "mkv",
    "video/mpeg": "mpg mpeg mpe mpa m1v vob",
    "video/mp2t": "mts m2ts",
    "video/3gpp": "3gp 3gpp",
    "video/3gpp2": "3g2 3gpp2",
    "video/x-msvideo": "avi",
    "video/x-ms-wmv": "wmv",
    "video/x-flv": "flv",
    # Archives and programs
    "application/zip": "zip",
    "application/gzip": "gz tgz",
    "application/x-bzip2": "bz2 tbz2",
    "application/x-xz": "xz txz",
    "application/zstd": "zst",
    "application/x-7z-compressed": "7z",
    "application/vnd.rar": "rar",
    "application/x-tar": "tar",
    "application/x-cpio": "cpio",
    "application/x-iso9660-image": "iso",
    "application/x-apple-diskimage": "dmg",
    "application/java-archive": "jar",
    "application/vnd.android.package-archive": "apk",
    "application/vnd.debian.binary-package": "deb",
    "application/x-rpm": "rpm",
    "application/x-msi": "msi",
    "application/wasm": "wasm",
    "application/x-python-code": "pyc pyo",
    "application/x-shockwave-flash": "swf",
    # Keys and signatures
    "application/x-kdbx": "kdbx",
    "application/x-pkcs12": "p12 pfx",
    "application/pkcs7-mime": "p7m p7c",
    "application/pkcs7-signature": "p7s",
    "application/x-x509-ca-cert": "crt cer der",
    "application/pgp-encrypted": "gpg pgp",
    # Others
    "font/ttf": "ttf",
    "font/otf": "otf",
    "font/woff": "woff",
    "font/woff2": "woff2",
    "model/stl": "stl",
    "model/3mf": "3mf",
    "model/gltf-binary": "glb",
    "application/gpx+xml": "gpx",
    "application/geo+json": "geojson",
    "application/vnd.google-earth.kml+xml": "kml",
    "application/vnd.google-earth.kmz": "kmz",
    "application/vnd.apple.pkpass": "pkpass",
    "application/vnd.sqlite3": "sqlite sqlite3",
    "application/dicom": "dcm",
    "application/x-bittorrent": "torrent",
    "application/x-hdf": "hdf",
    "application/x-hdf5": "h5",
    "application/x-netcdf": "nc cdf",
}
_TYPES: Final = {
    extension: kind for kind, extensions in _EXTENSIONS.items() for extension in extensions.split()
}
_USUAL_EXTENSIONS: Final = {kind.lower(): each.split()[0] for kind, each in _EXTENSIONS.items()}


def usual_extension(kind: str) -> str:
    """Return the extension of a media type without the dot, or ""."""
    return _USUAL_EXTENSIONS.get(kind.lower(), "")


def extension_of(name: str) -> str:
    """Return the extension of a file name in lower case, without the dot, or ""."""
    _, dot, extension = name.rpartition(".")
    return extension.lower() if dot else ""


def media_type(name: str) -> str:
    """Return the media type for the extension of a file name, or `UNKNOWN`."""
    return _TYPES.get(extension_of(name), UNKNOWN)


def is_pdf(name: str) -> bool:
    return media_type(name) == "application/pdf"

"""The window of a call in Chromium and in Firefox, each on a host of its own, with fake devices."""

import shutil
import ssl
from base64 import b64decode, b64encode
from contextlib import ExitStack, contextmanager
from pathlib import Path

from playwright.sync_api import sync_playwright

from tests.journeys.browser import find_chromium
from tests.journeys.call_window import RECEIVED, RECORDING
from tests.marionette import launched
from tests.processes.calls.sites import inside
from tests.waiting import PATIENCE_S, wait_until

NAME = "cloud.test"
_LOOK_S = 0.1
_CHROMIUM_FLAGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--ignore-certificate-errors",
    "--use-fake-device-for-media-stream=fps=5",
    "--use-fake-ui-for-media-stream",
]
_FIREFOX_PREFERENCES = {
    "media.navigator.streams.fake": True,
    "media.navigator.permission.disabled": True,
    "media.autoplay.default": 0,
    "media.cubeb.force_null_context": True,
    "layout.frame_rate": 5,
    "fission.autostart": False,
    "dom.ipc.processPrelaunch.enabled": False,
}
_TRUST = """Cc["@mozilla.org/security/x509certdb;1"].getService(Ci.nsIX509CertDB)
  .addCertFromBase64(arguments[0], "C,,")"""
_SHRINK_CAMERA = """() => document.querySelector(".is-own video").srcObject.getTracks()[0]
  .applyConstraints({ width: 160, height: 90, frameRate: 5 })"""
_ROUTES = """() => Promise.all(connections
  .filter((each) => each.connectionState === "connected").map(async (each) => {
  const report = await each.getStats();
  const marked = [...report.values()].find((one) => one.selected || one.selectedCandidatePairId);
  const local = report.get((report.get(marked?.selectedCandidatePairId) ?? marked)?.localCandidateId);
  return { transport: local?.relayProtocol ?? "direct", url: local?.url ?? "" };
}))"""
# A browser without a display has no screen to share, so a canvas stands in for it.
_FAKE_SCREEN = """async (png) => {
  const picture = await createImageBitmap(new Blob([Uint8Array.fromBase64(png)]));
  const { width, height } = picture;
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const context = canvas.getContext("2d");
  setInterval(() => context.drawImage(picture, 0, 0), 500);
  navigator.mediaDevices.getDisplayMedia = async () => canvas.captureStream();
}"""
_SCREEN = """() => {
  const video = document.querySelector(".is-screen video");
  if (!video?.videoWidth) return "";
  const { videoWidth: width, videoHeight: height } = video;
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  canvas.getContext("2d").drawImage(video, 0, 0);
  return canvas.toDataURL().split(",")[1];
}"""


class Window:
    """What both browsers can do. Subclasses have `visit`, `evaluate`, `set_aside` and `close_others`."""

    def wait(self, condition, what):
        def describe():
            return f"{type(self).__name__} waited for {what}, and shows {self.texts('.call')}"

        wait_until(condition, describe, PATIENCE_S, _LOOK_S)

    def texts(self, selector):
        script = "(css) => [...document.querySelectorAll(css)].map((each) => each.innerText)"
        return self.evaluate(script, selector)

    def wait_for_text(self, text):
        self.wait(lambda: text in "".join(self.texts(".call")), repr(text))

    def click(self, selector):
        self.evaluate("(css) => document.querySelector(css).click()", selector)

    def preview(self, url):
        self.visit(url)
        self.wait(lambda: self.texts(".is-own.has-video"), "the camera")
        self.evaluate(_SHRINK_CAMERA)

    def join(self):
        self.click("[name=with][value=video]")

    def leave(self):
        self.evaluate("() => document.querySelector('[data-do=leave]')?.click()")

    def connection_count(self):
        """Return how many connections the page has ever created."""
        return self.evaluate("() => connections.length")

    def is_connection_closed(self, index):
        return self.evaluate("(index) => connections[index].connectionState", index) == "closed"

    def routes(self):
        return self.evaluate(_ROUTES)

    def expect_media(self, measures=("frames", "energy")):
        """Wait until new frames have been decoded, and new sound has been played."""
        earlier = None

        def has_grown():
            nonlocal earlier
            received = self.evaluate(RECEIVED)
            if len(received) != 1:
                return False
            (now,) = received
            if earlier is None or any(now[each] < earlier[each] for each in measures):
                earlier = now
            return all(now[each] > earlier[each] for each in measures)

        self.wait(has_grown, " and ".join(measures))

    def expect_first_frame(self):
        self.wait(lambda: any(each["frames"] for each in self.evaluate(RECEIVED)), "a frame")

    def share(self, png):
        self.evaluate(_FAKE_SCREEN, b64encode(png).decode())
        self.click("[data-do=screen]")

    def shared_screen(self):
        """Return the other person's screen as a PNG file, or b""."""
        return b64decode(self.evaluate(_SCREEN))

    def test_connection(self):
        """Return the lines of "Test my connection"."""
        self.click("[data-do=test]:not([hidden])")
        self.wait(lambda: self.texts("[data-test][aria-busy=false]"), "the end of the test")
        return self.texts("[data-test] li")


class ChromiumWindow(Window):
    """`secret` replaces the window's random one, and so decides which browser makes the offers."""

    def __init__(self, browser, cookies):
        self._browser = browser
        self._cookies = cookies
        self.page = None
        self.secret = ""
        self.has_fake_clock = False

    def visit(self, url):
        if self.page:
            self.page.context.close()
        context = self._browser.new_context(
            viewport={"width": 720, "height": 480},
            service_workers="block",
            permissions=["camera", "microphone"],
        )
        origin = f"https://{NAME}/"
        context.add_cookies(
            [{"name": x, "value": y, "url": origin} for x, y in self._cookies.items()]
        )
        context.add_init_script(RECORDING)
        if self.has_fake_clock:
            context.clock.install()
        self.page = context.new_page()
        if self.secret:
            self.page.add_init_script(_first_uuid(self.secret))
        self.page.goto(url, timeout=1000 * PATIENCE_S)

    def set_aside(self):
        """Let the present call continue, and visit the next URL in a new window."""
        self.page = None

    def close_others(self):
        for context in self._browser.contexts:
            if context is not self.page.context:
                context.close()

    def evaluate(self, function, argument=None):
        return self.page.evaluate(function, argument)


def _first_uuid(text):
    return f"""crypto.randomUUID = () => {{
      delete crypto.randomUUID;
      return "{text}";
    }}"""


class FirefoxWindow(Window):
    def __init__(self, marionette):
        self._marionette = marionette

    def visit(self, url):
        self._marionette.command("WebDriver:Navigate", url=url)
        self._marionette.run(RECORDING.replace("globalThis", "window"))

    def set_aside(self):
        self._switch_to(self._marionette.command("WebDriver:NewWindow", type="window")["handle"])

    def close_others(self):
        own = self._marionette.command("WebDriver:GetWindowHandle")["value"]
        for handle in set(self._marionette.command("WebDriver:GetWindowHandles")) - {own}:
            self._switch_to(handle)
            self.leave()
            self._marionette.command("WebDriver:CloseWindow")
        self._switch_to(own)

    def _switch_to(self, handle):
        self._marionette.command("WebDriver:SwitchToWindow", handle=handle)

    def evaluate(self, function, argument=None):
        return self._marionette.run(f"return ({function})(arguments[0])", argument)


@contextmanager
def chromium(host, cloud_address, cookies):
    with ExitStack() as stack:
        with inside(host):
            playwright = stack.enter_context(sync_playwright())
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium-headless-shell") or find_chromium(),
            args=[*_CHROMIUM_FLAGS, f"--host-resolver-rules=MAP * {cloud_address}"],
        )
        stack.callback(browser.close)
        yield ChromiumWindow(browser, cookies)


@contextmanager
def firefox(host, cloud_address, cookies, home, authority):
    """`authority` is the file of the certificate that it trusts."""
    preferences = _FIREFOX_PREFERENCES | {"network.dns.forceResolve": cloud_address}
    with ExitStack() as stack:
        with inside(host):
            marionette = stack.enter_context(launched("firefox-esr", home, preferences))
        certificate = ssl.PEM_cert_to_DER_cert(Path(authority).read_text())
        marionette.command("Marionette:SetContext", value="chrome")
        marionette.run(_TRUST, b64encode(certificate).decode())
        marionette.command("Marionette:SetContext", value="content")
        marionette.command("WebDriver:Navigate", url=f"https://{NAME}/login")
        for name, value in cookies.items():
            cookie = {"name": name, "value": value, "secure": True}
            marionette.command("WebDriver:AddCookie", cookie=cookie)
        yield FirefoxWindow(marionette)

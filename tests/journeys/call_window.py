"""The window of a call in a browser with fake devices, and what it receives."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for

# Lets the tests read the statistics of the page's connections.
RECORDING = """{
  globalThis.connections = [];
  globalThis.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(...options) { super(...options); connections.push(this); }
  };
}"""
RECEIVED = """async () => {
  const open = connections.filter((each) => each.connectionState === "connected");
  return Promise.all(open.map(async (connection) => {
    const reports = await Promise.all(connection.getReceivers().map((each) => each.getStats()));
    const inbound = (report) => [...report.values()].find((each) => each.type === "inbound-rtp") ?? {};
    const [audio, video, screen] = reports.map(inbound);
    const [frames, screen_frames] = [video, screen].map((each) => each.framesDecoded ?? 0);
    return { energy: audio.totalAudioEnergy ?? 0, frames, screen_frames };
  }));
}"""


class CallWindow:
    def __init__(self, page):
        self.page = page

    @classmethod
    def open(cls, visitor, label):
        """Click a button in a channel."""
        visitor.context.add_init_script(RECORDING)
        with visitor.page.expect_popup() as popup:
            visitor.page.get_by_role("button", name=label).click()
        return cls(popup.value)

    @classmethod
    def visit(cls, visitor, url):
        visitor.context.add_init_script(RECORDING)
        visitor.page.goto(url)
        return cls(visitor.page)

    def click(self, label):
        self.page.get_by_role("button", name=label, exact=True).click()

    def join(self):
        expect(self.page.locator(".is-own.has-video")).to_be_visible()
        self.click("Join with video")

    def received(self, measure):
        """Return a measure for each connected person: `energy`, `frames` or `screen_frames`."""
        return [each[measure] for each in self.page.evaluate(RECEIVED)]

    def expect_media(self, people=1, measures=("frames", "energy")):
        """Wait until new frames have been decoded, and sound has been played, from so many people."""
        for measure in measures:
            self._expect_growth(people, measure)

    def _expect_growth(self, people, measure):
        earlier = []

        def has_grown():
            nonlocal earlier
            now = self.received(measure)
            if len(earlier) != people or len(now) != people:
                earlier = now
                return False
            return all(new > old for old, new in zip(earlier, now, strict=True))

        wait_for(self.page, has_grown, f"{measure} from {people} people")

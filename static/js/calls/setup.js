// The form in which the user chooses and tests devices, before and during a call.

const METER_MS = 100;
/** @type {Partial<Record<MediaDeviceKind, "audio" | "video">>} */
const TRACKS = { audioinput: "audio", videoinput: "video" };
/** @type {MediaDeviceKind[]} */
const DEVICE_KINDS = ["audioinput", "videoinput", "audiooutput"];

export class Setup {
  #form;
  #devices;
  /** @type {{ track: MediaStreamTrack, context: AudioContext, timer: number } | null} */
  #metered = null;

  /** @param {HTMLFormElement} form @param {import("./devices.js").Devices} devices @param {(kind?: "audio" | "video") => void} onChoice */
  constructor(form, devices, onChoice) {
    this.#form = form;
    this.#devices = devices;
    for (const kind of DEVICE_KINDS) {
      this.#select(kind).addEventListener("change", () => {
        devices.choose(kind, this.#select(kind).value);
        onChoice(TRACKS[kind]);
      });
    }
    navigator.mediaDevices.addEventListener("devicechange", () => this.update());
  }

  /** List the devices, whose names the browser tells only after one has started. Show the level of the microphone while the form is visible. */
  async update() {
    this.#meter(this.#form.offsetParent ? this.#devices.tracks.audio : null);
    const all = await navigator.mediaDevices.enumerateDevices();
    for (const kind of DEVICE_KINDS) {
      const [select, trackKind] = [this.#select(kind), TRACKS[kind]];
      const inUse = (trackKind && this.#devices.tracks[trackKind]?.getSettings().deviceId) ?? this.#devices.chosen[kind];
      const named = all.filter((device) => device.kind === kind && device.label);
      select.replaceChildren(...named.map(({ label, deviceId }) => new Option(label, deviceId, false, deviceId === inUse)));
      /** @type {HTMLElement} */ (select.parentElement).hidden = !named.length;
    }
  }

  /** @param {MediaDeviceKind} kind */
  #select(kind) {
    return /** @type {HTMLSelectElement} */ (this.#form.elements.namedItem(kind));
  }

  /** @param {MediaStreamTrack | null} track */
  #meter(track) {
    const meter = /** @type {HTMLMeterElement} */ (this.#form.querySelector("meter"));
    meter.hidden = !track;
    if (track === (this.#metered?.track ?? null)) {
      return;
    }
    clearInterval(this.#metered?.timer);
    this.#metered?.context.close();
    this.#metered = null;
    if (track) {
      const context = new AudioContext();
      const analyser = new AnalyserNode(context, { fftSize: 4096 });
      const samples = new Float32Array(analyser.fftSize);
      context.createMediaStreamSource(new MediaStream([track])).connect(analyser);
      const timer = setInterval(() => {
        analyser.getFloatTimeDomainData(samples);
        meter.value = Math.sqrt(Math.max(0, ...samples));
      }, METER_MS);
      this.#metered = { track, context, timer };
    }
  }
}

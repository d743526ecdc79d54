// The editor for mail with formatting. HTML from other programs is sanitised before it is inserted, and by the server again.

import "../../vendor/dompurify/purify.min.js";
import Squire from "../../vendor/squire/squire.mjs";

const { DOMPurify } = globalThis;

const TAG = /<[a-z](?:[^"'<>]|"[^"]*"|'[^']*')*>/gi;
// The editor uses these tags. It would copy the styles of others in a way that browsers refuse, see `withoutStyles`.
const TAGS = { strong: "b", em: "i", ins: "u", strike: "s", tt: "span" };
const OTHER_TAG = /(?<=<\/?)(?:strong|em|ins|strike|tt)(?=[\s>])/gi;
// As SCHEMES in services/formats/links.py, which decides what is sent.
const SCHEMES = `bitcoin callto facetime facetime-audio feed ftp ftps gemini geo http https im irc ircs jitsi-meet magnet mailto
  maps matrix mattermost mms msteams mumble news nntp openpgp4fpr payto sftp sgnl sip sips skype slack sms smsto spotify tel tg
  threema viber webcal webcals webexteams whatsapp xmpp zoommtg zoomus`.split(/\s+/).join("|");
const LINK = new RegExp(`^(?:${SCHEMES}):`, "i");
// DOMPurify applies this to most attributes, so values without a scheme pass.
const SAFE_VALUE = new RegExp(`^(?:(?:${SCHEMES}|cid):|(?![a-z][a-z0-9+.-]*:))`, "i");
const IMAGE_TYPES = ["png", "jpeg", "gif", "webp"];

/**
 * Our content security policy forbids styles in HTML, but scripts can set them. So `html` is parsed without them, and
 * `applyStyles` adds them.
 */
function withoutStyles(html) {
  return html.replace(TAG, (tag) => tag.replace(/\sstyle\s*=/gi, " data-style="));
}

/** Prevent that the browser loads images. `showImage` shows those of the message. */
function withoutSources(html) {
  const change = (tag) => tag.replace(/\ssrc="blob:[^"]*"/gi, "").replace(/\ssrc\s*=/gi, " data-src=");
  return html.replace(TAG, change);
}

function applyStyles(root) {
  for (const element of root.querySelectorAll("[data-style]")) {
    element.style.cssText = element.dataset.style;
    delete element.dataset.style;
    // Word's lists have their margin in a style sheet, which is dropped. Their bullets would be left of the page.
    const { textIndent, marginLeft, paddingLeft } = element.style;
    if (textIndent.startsWith("-") && !parseFloat(marginLeft) && !parseFloat(paddingLeft)) {
      element.style.marginLeft = textIndent.slice(1);
    }
  }
}

/** Return the name of an image that is part of the message (RFC 2392), or "". */
function nameOf(image) {
  const source = image.dataset.src ?? "";
  try {
    return source.startsWith("cid:") ? decodeURIComponent(source.slice(4)) : "";
  } catch {
    return "";
  }
}

export class Editor extends Squire {
  /** `images` are those of the message, by name: { file, url, key }. The editor adds new ones with an empty key. */
  constructor(root, images) {
    super(root, {
      sanitizeToDOMFragment: (html, editor) => editor.parse(html),
      tagAttributes: { blockquote: { type: "cite", dir: "auto" }, ul: { dir: "auto" }, ol: { dir: "auto" } },
    });
    this.images = images;
    this._imageResizer.destroy(); // Its handles need styles that our content security policy forbids.
    this.control = /Mac|iP(?:hone|ad)/.test(navigator.platform) ? "Meta-" : "Ctrl-";
    const keys = { "Shift-7": "numbers", "Shift-8": "bullets", "Shift-9": "quote", "\\": "clear" };
    for (const [key, name] of Object.entries(keys)) {
      this.setKeyHandler(this.control + key, (_, event) => {
        event.preventDefault();
        this.format(name);
      });
    }
  }

  parse(html) {
    const renamed = withoutSources(withoutStyles(html)).replace(OTHER_TAG, (tag) => TAGS[tag.toLowerCase()]);
    const fragment = DOMPurify.sanitize(renamed, {
      RETURN_DOM_FRAGMENT: true,
      USE_PROFILES: { html: true },
      ALLOWED_URI_REGEXP: SAFE_VALUE,
      FORBID_TAGS: ["style", "form", "input", "button", "textarea", "select", "audio", "video"],
      FORBID_ATTR: ["id", "name", "srcset", "background"],
    });
    applyStyles(fragment);
    for (const block of fragment.querySelectorAll("blockquote, ul, ol")) {
      if (!block.closest('[dir="ltr"], [dir="rtl"]')) {
        block.dir = "auto"; // decides the side of the bar or the bullets
      }
    }
    for (const image of fragment.querySelectorAll("img")) {
      this.showImage(image);
    }
    return fragment;
  }

  /** Images are shown from memory. Those on other servers are not loaded, but stay in the message. */
  showImage(image) {
    const source = image.dataset.src ?? "";
    const data = /^data:image\/(png|jpeg|gif|webp);base64,/.exec(source);
    const url = this.images.get(nameOf(image))?.url;
    if (url) {
      image.src = url;
    } else if (data) {
      const bytes = Uint8Array.from(atob(source.slice(data[0].length)), (char) => char.charCodeAt(0));
      const added = this.addImage(new Blob([bytes], { type: `image/${data[1]}` }));
      image.src = this.images.get(added).url;
      image.dataset.src = `cid:${added}`;
    }
  }

  /** Show images that were loaded after the text. */
  showImages() {
    this.modifyDocument(() => {
      for (const image of this.getRoot().querySelectorAll("img:not([src])")) {
        this.showImage(image);
      }
    });
  }

  addImage(file) {
    const random = crypto.getRandomValues(new Uint8Array(16));
    const id = [...random].map((byte) => byte.toString(16).padStart(2, "0")).join("");
    const name = `${id}.${file.type.slice("image/".length)}`;
    this.images.set(name, { url: URL.createObjectURL(file), file, key: "" });
    return name;
  }

  /** Insert image files at the cursor. Return the other files. */
  insertImages(files) {
    const isShown = (file) => IMAGE_TYPES.some((type) => file.type === `image/${type}`);
    for (const file of [...files].filter(isShown)) {
      const name = this.addImage(file);
      const image = this.insertImage(this.images.get(name).url, { "data-src": `cid:${name}`, alt: "" });
      image.style.maxWidth = "100%";
    }
    return [...files].filter((file) => !isShown(file));
  }

  /** Return the HTML of the message. */
  value() {
    // In a document without a window, so that browsers do not load the images.
    const copy = document.implementation.createHTMLDocument("").importNode(this.getRoot(), true);
    for (const image of copy.querySelectorAll("img[data-src]")) {
      image.setAttribute("src", image.dataset.src);
      delete image.dataset.src;
    }
    return copy.innerHTML.replace(/\u200b/g, "");
  }

  /** Return the names of the images in the text. */
  usedImages() {
    const names = [...this.getRoot().querySelectorAll("img")].map(nameOf);
    return [...new Set(names)].filter((name) => this.images.has(name));
  }

  has(name) {
    const tags = { bold: "B", italic: "I", underline: "U", bullets: "UL", numbers: "OL", quote: "BLOCKQUOTE", link: "A" };
    return name in tags && this.hasFormat(tags[name]);
  }

  /** Apply a format to the selected text, or remove it. */
  format(name) {
    const isActive = this.has(name);
    const actions = {
      bold: () => (isActive ? this.removeBold() : this.bold()),
      italic: () => (isActive ? this.removeItalic() : this.italic()),
      underline: () => (isActive ? this.removeUnderline() : this.underline()),
      bullets: () => (isActive ? this.removeList() : this.makeUnorderedList()),
      numbers: () => (isActive ? this.removeList() : this.makeOrderedList()),
      quote: () => (isActive ? this.decreaseQuoteLevel() : this.increaseQuoteLevel()),
      clear: () => this.removeAllFormatting(),
    };
    actions[name]();
  }

  selectedLink() {
    const { commonAncestorContainer: node } = this.getSelection();
    return (node.closest ? node : node.parentElement).closest("#editor a");
  }

  setLink(address) {
    const url = /^[^\s/:]+@[^\s/]+$/.test(address) ? `mailto:${address}` : address;
    this.makeLink(LINK.test(url) ? url : `https://${url}`);
  }

  /** Set the size of the selected text, for example "18px". The normal size is "". */
  setSize(size) {
    const attributes = { class: "size" };
    const added = size && { tag: "SPAN", attributes: { ...attributes, "data-style": `font-size: ${size}` } };
    this.changeFormat(added || null, { tag: "SPAN", attributes });
    applyStyles(this.getRoot());
  }

  // Squire calls this to undo and redo.
  _setRawHTML(html) {
    super._setRawHTML(withoutStyles(html));
    applyStyles(this.getRoot());
    return this;
  }
}

// Converts between chat messages and the actions that send them.

import { tr } from "../core/i18n.js";

/** @import { Action } from "./actions.js" */

/**
 * @typedef {object} ChatMessage
 * @property {string} id
 * @property {string} channel
 * @property {string} thread
 * @property {string} text
 * @property {{ id: string, name: string }[]} attachments
 * @property {boolean} alsoToChannel
 * @property {number} createdMs
 */

/** Return the request for a message that a chat page sends itself first. @param {ChatMessage} message */
export function chatRequest({ id, channel, thread, text, attachments, alsoToChannel, createdMs }) {
  const fields = { thread, text, attachments: attachments.map((each) => each.id), also_to_channel: alsoToChannel || undefined };
  const place = { url: `/chat/c/${channel}/messages`, name: `chat ${channel}-${thread}`, label: tr("Chat") };
  return { ...place, fields, attachments, encoding: /** @type {const} */ ("json"), idField: "id", id, createdMs, doubtMs: createdMs };
}

/** Return the message that an action sends, or null for other actions. @param {Action} action @returns {ChatMessage | null} */
export function chatMessageOf({ id, url, fields, attachments, createdMs }) {
  const channel = url.match(/^\/chat\/c\/([^/]+)\/messages$/)?.[1];
  if (!channel) {
    return null;
  }
  const files = attachments ?? fields.attachments?.map((/** @type {string} */ each) => ({ id: each, name: tr("Attachment"), size: 0 })) ?? [];
  return { id, channel, thread: fields.thread, text: fields.text, attachments: files, alsoToChannel: Boolean(fields.also_to_channel), createdMs };
}

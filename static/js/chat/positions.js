// Where the user has left channels and threads in this tab. A list loads and drops messages, so a position names one of them.

const KEY = "chat-positions";
const MAX_POSITIONS = 100;

const positions = () => new Map(JSON.parse(sessionStorage.getItem(KEY)));

/** Return `{id, offset}`, or undefined if the list was left at its end. */
export const savedPosition = (channel, thread) => positions().get(`${channel}/${thread}`);

/** Store the position of a MessageList. */
export function savePosition(channel, { thread, place }) {
  const all = positions();
  all.delete(`${channel}/${thread}`);
  if (place) {
    all.set(`${channel}/${thread}`, place);
  }
  sessionStorage.setItem(KEY, JSON.stringify([...all].slice(-MAX_POSITIONS)));
}

// SharedWorker that holds one stream of events for all tabs of a session.

import { EventStream } from "./event-stream.js";

const ports = new Map(); // port -> Set of topics

const stream = new EventStream((message) => {
  for (const [port, topics] of ports) {
    if (!message.topic || topics.has(message.topic)) {
      port.postMessage(message);
    }
  }
});

// Topics without a parameter stay, so that going to another page needs no new connection.
function unsubscribe(port, topic) {
  ports.get(port)?.delete(topic);
  if (topic.includes(":") && ![...ports.values()].some((topics) => topics.has(topic))) {
    stream.unsubscribe(topic);
  }
}

self.onconnect = (event) => {
  const port = event.ports[0];
  ports.set(port, new Set());
  port.onmessage = ({ data }) => {
    if (data.kind === "close") {
      for (const topic of ports.get(port) ?? []) {
        unsubscribe(port, topic);
      }
      ports.delete(port);
    } else if (data.kind === "unsubscribe") {
      unsubscribe(port, data.topic);
    } else if (data.kind === "reachable") {
      stream.retryEarly();
    } else if (data.kind === "subscribe") {
      ports.get(port)?.add(data.topic);
      const cursor = stream.subscribe(data.topic, data.cursor);
      if (cursor !== "") {
        port.postMessage({ kind: "position", topic: data.topic, cursor });
      }
      port.postMessage({ kind: "connection", connected: stream.isConnected });
    }
  };
  port.start();
};

"""Shows tests the RPC notifications on a simulated network."""

import msgspec

from penncloud.rpc.frames import BadFrame, Notification, decode_envelope


def on_notification(network, kind, callback):
    """Call `callback` with the sender's address for each notification of the type `kind`."""

    def observe(socket, frame):
        try:
            envelope = decode_envelope(frame[4:])  # Each write is one frame, behind its length.
            if not isinstance(envelope, Notification):
                return
            msgspec.msgpack.decode(envelope.body, type=kind)
        except BadFrame, msgspec.ValidationError:
            return
        callback(socket.getHost())

    network.observers.append(observe)

"""A relay with a valid certificate that reads, changes and forges what it carries.

It ends the TLS links of its neighbours with the relay's certificate, and gives the frames to a real router.
"""

import asyncio
import contextlib
import ssl
import threading

from peers import first_frame, kind_and_body

ENVELOPE, STREAM = 2, 12


class HostileRelay:
    def __init__(self, world, certificates, name, listen, router):
        self.seen = bytearray()  # all frames, in both directions
        self.change = None       # a function of (kind, frame), for frames that go to the neighbours
        self._router, self._links, self._tasks = router, {}, set()
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificates / "ca.pem")
        tls.load_cert_chain(certificates / f"{name}.pem", certificates / f"{name}.key")
        tls.verify_mode = ssl.CERT_REQUIRED
        self._loop = asyncio.new_event_loop()
        self._server = self._loop.run_until_complete(asyncio.start_server(self._serve, *listen, ssl=tls))
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        world.stack.callback(self._close)

    def forge(self, machine, frame):
        """Sends a frame to a neighbour. Its acknowledgements are dropped from now on: the router didn't send this."""
        link = self._links[machine]
        link["forged"] = True
        self._loop.call_soon_threadsafe(link["writer"].write, frame)

    async def _serve(self, reader, writer):
        self._tasks.add(asyncio.current_task())
        machine = writer.get_extra_info("peercert")["subjectAltName"][0][1]
        link = {"writer": writer, "forged": False}
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            from_router, to_router = await asyncio.open_connection(*self._router)
            with contextlib.closing(to_router):
                self._links.setdefault(machine, link)  # the second connection is for streams
                await asyncio.gather(self._pump(reader, to_router, link), self._pump(from_router, writer, None))

    async def _pump(self, reader, writer, from_link):
        received = b""
        while piece := await reader.read(1 << 16):
            frame, received = first_frame(received + piece)
            while frame is not None:
                self.seen += frame
                kind, _ = kind_and_body(frame)
                if from_link is None:
                    writer.write(self.change(kind, frame) if self.change else frame)
                elif not (from_link["forged"] and kind == 4):
                    writer.write(frame)
                frame, received = first_frame(received)
            await writer.drain()
        writer.close()

    def _close(self):
        async def stop():
            self._server.close()
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
        asyncio.run_coroutine_threadsafe(stop(), self._loop).result(10)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

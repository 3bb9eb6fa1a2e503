"""deploy/pipeline, with ffmpeg, pyte and Pillow. With JETWAY_LONG=1, a page is frozen for a minute."""

import os
import re
import shutil
import subprocess
import unittest

from tests.fixtures.harness import ROOT
from tests.fixtures.meshes.square import BINARY, Netns, TestCase, until
from tests.fixtures.programs.browser import WHY_NOT, Browser

PIPELINE = ROOT / "deploy/pipeline"
ADDRESSES = {f"machine-{letter}": f"10.0.0.{number}" for number, letter in enumerate("abc", 1)}
A, B, C = ADDRESSES
BLUE_SCREEN = r"printf '\033[44m%1919s' ''"
LONG = bool(os.environ.get("JETWAY_LONG"))
# Notes the number and the time of each picture that the page draws.
WATCH = """window.drawn = [];
new MutationObserver(() => drawn.push([Number(/frame (\\d+)/.exec(details.textContent)[1]), Date.now()]))
    .observe(details, {childList: true})"""
IS_BLUE = """{
  const pixel = new OffscreenCanvas(1, 1).getContext("2d");
  pixel.drawImage(document.querySelector("canvas"), -400, -240);
  pixel.getImageData(0, 0, 1, 1).data[2] > 200;
}"""


class Pipeline(TestCase):
    def setUp(self):
        super().setUp()
        if not shutil.which("ffprobe"):
            self.skipTest("missing: ffmpeg")
        self.video = self.world.folder / "a b.mp4"

    def record(self, *options):
        process = subprocess.Popen([PIPELINE / "run", "--output", self.video, *options], stdout=subprocess.PIPE,
                                   text=True, env={**os.environ, "JETWAY": str(BINARY)})
        self.world.stack.enter_context(process)
        self.world.stack.callback(process.terminate)
        return process

    def assert_complete(self, process):
        # On a busy host, a backlog of frames is left. The deadline doesn't count the wait for a processor.
        until(lambda: process.poll() is not None, 50, "the end of the recording", every=0.1)
        said = process.stdout.read()
        self.assertEqual(process.returncode, 0)
        frames = subprocess.check_output(["ffprobe", "-v", "error", "-count_frames", "-of", "csv=p=0", "-show_entries",
                                          "stream=nb_read_frames", self.video], text=True)
        self.assertEqual(said, f"{int(frames)} frames in {self.video}\n")
        pixels = subprocess.check_output(["ffmpeg", "-v", "error", "-i", self.video, "-vf", "scale=1:1", "-pix_fmt",
                                          "rgb24", "-f", "rawvideo", "-"])
        red, _, blue = pixels[-3:]
        self.assertGreater(blue, red + 100, "the last frame is blue")

    def test_on_one_machine(self):
        self.assert_complete(self.record("--deployment", PIPELINE / "one-machine.yml", "--command", BLUE_SCREEN))

    def open_page(self, url):
        page = Browser(width=900, height=660)
        self.addCleanup(page.close)
        page.open(url)
        until(lambda: page.text("#state") == "Live", 60, "the first picture", every=0.1)
        page.evaluate(WATCH)
        return page

    def assert_catches_up(self, healthy, frozen, thaw):
        """Leaves the page frozen for a while, and then thaws it."""
        def newest(page):
            return page.evaluate("drawn.at(-1)?.[0] ?? 0")
        first = until(lambda: newest(healthy), 30)
        until(lambda: newest(healthy) >= first + (600 if LONG else 15), 120, "more pictures", every=0.2)
        current, thawed_at = newest(healthy), healthy.evaluate("Date.now()")
        thaw()
        until(lambda: newest(frozen) > current, 30, "the current picture", every=0.1)
        drawn = frozen.evaluate("drawn")
        after = [(frame, time) for frame, time in drawn if time >= thawed_at]
        self.assertFalse([frame for frame, time in drawn if frame >= current and time < thawed_at], "not frozen")
        stale = sum(frame < current for frame, _ in after)
        self.assertLessEqual(stale, 1, "only the picture that it had asked for before it froze")
        if LONG:
            times = [time for frame, time in healthy.evaluate("drawn") if first < frame <= current]
            gap = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
            print(f"healthy: {len(times)} of {current - first} frames in {times[-1] - times[0]} ms, "
                  f"longest gap {gap} ms. frozen: {stale} stale, current after {after[stale][1] - thawed_at} ms")
            self.assertGreaterEqual(len(times), 0.9 * (current - first))

    @unittest.skipIf(WHY_NOT, WHY_NOT)
    def test_a_frozen_page_delays_nobody_and_then_shows_the_current_picture(self):
        paint, end = self.world.folder / "paint", self.world.folder / "end"
        os.mkfifo(paint)
        os.mkfifo(end)
        process = self.record("--live", "--command", f"cat {paint}; {BLUE_SCREEN}; cat {end}")
        url = re.search(r"http://\S+", process.stdout.readline())[0]
        healthy, frozen = self.open_page(url), self.open_page(url)

        # A page whose script stands still keeps its connection.
        frozen.call("Debugger.enable")
        frozen.evaluate("setTimeout(() => { debugger; })")
        self.assert_catches_up(healthy, frozen, lambda: frozen.call("Debugger.disable"))

        # Chromium freezes only hidden tabs, and closes their WebSockets.
        frozen.call("Emulation.setFocusEmulationEnabled", enabled=False)
        frozen.call("Page.setWebLifecycleState", state="frozen")
        paint.write_text("")
        until(lambda: healthy.evaluate(IS_BLUE), 30, "the blue screen", every=0.1)
        self.assertFalse(frozen.evaluate(IS_BLUE))
        self.assert_catches_up(healthy, frozen, lambda: frozen.call("Page.setWebLifecycleState", state="active"))
        self.assertTrue(frozen.evaluate(IS_BLUE))
        self.assertEqual(healthy.errors + frozen.errors, [])
        end.write_text("")
        self.assert_complete(process)

    def test_every_frame_arrives_while_links_are_cut(self):
        if why := Netns.why_not():
            self.skipTest(why)
        net = Netns(ADDRESSES, [(A, B), (B, C), (A, C)])
        self.addCleanup(net.close)
        routers = self.world.routers(PIPELINE / "three-machines.yml", ADDRESSES, net=net)
        gate = self.world.folder / "gate"
        os.mkfifo(gate)
        process = self.record("--sockets", self.world.folder, "--command", f"cat {gate}; {BLUE_SCREEN}")

        def pass_frames():
            def rendered():
                return sum(row["framesIn"] for row in routers[2].ask("terminals")["terminals"]
                           if "gpu-server" in row["services"])
            before = rendered()
            until(lambda: rendered() > before + 15, 30, "15 more frames")
        pass_frames()
        net.cut_silently(A, C)
        pass_frames()
        net.heal(A, C)
        until(lambda: routers[0].ask("explain", destination="gpu-server")["terminal"] == f"to-{C}", 30)
        net.cut_closed(A, B)
        pass_frames()
        gate.write_text("")
        self.assert_complete(process)


if __name__ == "__main__":
    unittest.main()

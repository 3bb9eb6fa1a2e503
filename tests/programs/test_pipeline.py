"""deploy/pipeline, with ffmpeg, pyte and Pillow."""

import os
import shutil
import subprocess
import unittest

from tests.fixtures.harness import ROOT
from tests.fixtures.meshes.square import BINARY, SLOW, Netns, TestCase, until

PIPELINE = ROOT / "deploy/pipeline"
ADDRESSES = {f"machine-{letter}": f"10.0.0.{number}" for number, letter in enumerate("abc", 1)}
A, B, C = ADDRESSES
BLUE_SCREEN = r"printf '\033[44m%1919s' ''"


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
        said = process.communicate(timeout=50 * SLOW)[0]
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

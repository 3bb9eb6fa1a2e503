"""Installs the C++ client, and builds and runs its examples and the guide's topics example in another project."""

import re
import signal
import subprocess
import unittest

from tests.fixtures.harness import BINARY, ROOT, TestCase, run_program, until

PROJECT = f"""\
cmake_minimum_required(VERSION 3.14)
project(mine CXX)
find_package(jetway REQUIRED)
find_package(jetway 0.6 REQUIRED)
add_executable(service {ROOT}/clients/cpp/examples/service.cpp)
target_link_libraries(service jetway::client)
add_executable(own_loop {ROOT}/clients/cpp/examples/own_loop.cpp)
target_link_libraries(own_loop jetway::compiled)
add_executable(durable {ROOT}/clients/cpp/examples/durable.cpp)
target_link_libraries(durable jetway::compiled)
add_executable(topics topics.cpp)
target_link_libraries(topics jetway::compiled)
target_compile_options(topics PRIVATE -Wall -Wextra -Wpedantic -Werror)
set_target_properties(topics PROPERTIES CXX_EXTENSIONS OFF NO_SYSTEM_FROM_IMPORTED ON)
"""


class Installed(TestCase):
    def call(self, *command):
        done = run_program(command, cwd=self.world.folder, capture_output=True, text=True, timeout=600, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_find_package_and_the_examples(self):
        folder = self.world.folder
        self.call("cmake", "-S", ROOT / "clients/cpp", "-B", "client", "-DCMAKE_BUILD_TYPE=None")
        self.call("cmake", "--install", "client", "--prefix", folder / "usr")  # the headers need no build
        self.call("cmake", "--build", "client", "--target", "jetway-compiled")
        self.call("cmake", "--install", "client", "--prefix", folder / "usr")
        self.assertIn("-pthread", self.call("pkg-config", "--cflags", "usr/share/pkgconfig/jetway.pc"))
        release = self.call("pkg-config", "--modversion", "usr/share/pkgconfig/jetway.pc").strip()
        self.assertIn(f'JETWAY_CLIENT_VERSION "{release}"', (folder / "usr/include/jetway/version.h").read_text())
        self.world.write("CMakeLists.txt", PROJECT)
        guide = (ROOT / "clients/cpp/README.md").read_text()
        self.world.write("topics.cpp", re.search(r"^## Topics\n.*?^```cpp\n(.*?)^```$", guide, re.M | re.S)[1])
        self.call("cmake", "-B", "mine", "-DCMAKE_CXX_STANDARD=17", f"-DCMAKE_PREFIX_PATH={folder}/usr")
        self.call("cmake", "--build", "mine")
        flags = self.call("pkg-config", "--cflags", "--libs", *folder.glob("usr/lib*/**/jetway-compiled.pc")).split()
        self.call("c++", "-std=c++17", ROOT / "clients/cpp/examples/request.cpp", *flags, "-o", "mine/request")

        router, = self.world.routers(self.world.write("one.yml", "machines: {alpha: {}}\n"), ["alpha"])
        there = ("env", f"JETWAY_SOCKET={router.socket}")
        self.world.process("service", *there, folder / "mine/service")
        until(lambda: router.ways("adder"), 10, "the service")
        self.assertEqual(self.call(*there, "mine/request"), "42\n")
        with subprocess.Popen(["timeout", "30", *there, folder / "mine/own_loop"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as loop:
            print("Ada", file=loop.stdin, flush=True)
            self.assertIn("hello, Ada\n", loop.stdout)
        self.assertEqual(loop.returncode, 0)

        self.call(*there, "mine/durable")
        self.assertEqual([(queue["destination"], queue["waiting"]) for queue in router.ask("outbox")["queues"]],
                         [("store", 3), ("valve@truck-7", 1)])

        display = self.world.process("topics", *there, folder / "mine/topics")
        display.expected = (-signal.SIGTERM,)
        until(lambda: "temp/kitchen 21.5\n" in display.text(), 30, "the example's own value")
        self.call(*there, BINARY, "publish", "temp/cellar", "9", "--json-data")
        until(lambda: "temp/cellar 9\n" in display.text(), 30, "a change")

    def test_fetch_content_needs_none_of_the_routers_libraries(self):
        self.world.write("CMakeLists.txt", f"""cmake_minimum_required(VERSION 3.18)
            project(mine CXX)
            include(FetchContent)
            FetchContent_Declare(jetway SOURCE_DIR {ROOT})
            FetchContent_MakeAvailable(jetway)
            add_executable(service {ROOT}/clients/cpp/examples/service.cpp)
            target_link_libraries(service jetway::compiled)
            """)
        for lacks in "ON", "OFF":
            self.call("cmake", "-B", lacks, "-G", "Ninja", f"-DCMAKE_DISABLE_FIND_PACKAGE_spdlog={lacks}")
            compiled = re.findall(r" -c \S*/(\S+)$", self.call("ninja", "-C", lacks, "-t", "commands", "all"), re.M)
            self.assertCountEqual(compiled, ["jetway.cpp", "service.cpp"])


class Headers(unittest.TestCase):
    def test_jetway_h_includes_every_public_header(self):
        folder = ROOT / "clients/cpp/include/jetway"
        included = re.findall(r'^#include "jetway/(.*)"$', (folder / "jetway.h").read_text(), re.M)
        self.assertCountEqual([*included, "jetway.h"], [header.name for header in folder.glob("*.h")])


if __name__ == "__main__":
    unittest.main()

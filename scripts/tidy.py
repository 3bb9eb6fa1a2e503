"""Runs clang-tidy for scripts/lint.

Most of its time goes into the headers that every file includes. So the files of one CMake target are checked as one
batch: a generated source that includes them all.
"""

import collections
import dataclasses
import hashlib
import json
import os
import re
import shlex
import subprocess
from pathlib import Path

PROGRAM = "clang-tidy-22"
# Two entry points clash, and so do the kernel's headers and those of the C library.
STAYS_ALONE = re.compile(r"\b(main|LLVMFuzzerTestOneInput)\(|#include <linux/")
FEWER_PATHS = ["-Xclang", "-analyzer-config", "-Xclang", "max-nodes=10000"]


@dataclasses.dataclass
class Unit:
    """The input of one run of clang-tidy."""

    source: Path
    compiler: list[str]  # with its flags
    file_count: int = 1
    is_analyzed: bool = True


class Tidy:
    def __init__(self, root: Path, build: Path, cache: Path, reported: list[str]) -> None:
        """Only findings in the files of `reported` count. All file names are relative to `root`."""
        self.root, self.folder, self.cache, self.reported = root, build / "batches", cache, reported
        entries = json.loads((build / "compile_commands.json").read_text())
        self.commands: dict[str, str] = {entry["file"]: entry["command"] for entry in reversed(entries)}
        self.version = self._output(PROGRAM, "--version")

    def singles(self, files: list[str]) -> list[Unit]:
        return [Unit(self.root / file, self._compiler(file)) for file in files]

    def batches(self, files: list[str]) -> list[Unit]:
        """The largest comes first, so that all cores are busy until the end."""
        groups = collections.defaultdict(list)
        for file in files:
            groups[self._batch_name(file)].append(file)
        units = [self._write_batch(name, members) for name, members in groups.items()]
        return sorted(units, key=lambda unit: -unit.file_count)

    def findings(self, unit: Unit) -> str:
        """A unit without findings is checked again only when its code, the tool or the configuration has changed."""
        code = self._output(*unit.compiler, "-E", "-C", "-dD", unit.source)
        included = set(re.findall(r'^# 1 "(.*?)(?:(?<=\.h)\.cpp)?"', code, re.MULTILINE))
        names = {Path(path).name for path in included}
        reported = "|".join(re.escape(file) for file in self.reported if Path(file).name in names)
        configuration = self.root / ".clang-tidy"
        options = ["--quiet", f"--config-file={configuration}", rf"--header-filter=/({reported})(\.cpp)?$"]
        options += [] if unit.is_analyzed else ["--checks=-clang-analyzer-*"]
        command = [PROGRAM, *options, str(unit.source), "--", *unit.compiler[1:]]
        inputs = "\n".join([self.version, configuration.read_text(), *command, code]).replace(str(self.root), "")
        passed = self.cache / hashlib.sha256(inputs.encode()).hexdigest()
        if passed.exists():
            return ""
        done = subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            text = done.stdout or done.stderr or f"{unit.source}: {PROGRAM} has ended with {done.returncode}"
            return re.sub(rf"{re.escape(str(self.folder))}/(\S+\.h)\.cpp", lambda link: str(self.root / link[1]), text)
        passed.parent.mkdir(parents=True, exist_ok=True)
        passed.touch()
        return ""

    def _output(self, *command: str | Path) -> str:
        return subprocess.check_output(command, cwd=self.root, text=True, errors="replace")

    def _command(self, file: str) -> str:
        """A header, or a file that the build leaves out, is compiled like its nearest neighbour."""
        path = str(self.root / file)

        def nearness(other: str) -> tuple[int, bool]:  # a client program doesn't see the project's headers
            shared = os.path.commonprefix([other, path])
            is_beside = os.path.dirname(other) == os.path.dirname(path)  # else only whole folder names count
            return len(shared if is_beside else shared.rpartition("/")[0]), f"-I{self.root} " in self.commands[other]

        return self.commands[max(self.commands, key=nearness)]

    def _compiler(self, file: str) -> list[str]:
        library = [f"-I{self.root}/clients/cpp/include"] if file.startswith("tests/fuzz/") else []  # not in this build
        return [*shlex.split(self._command(file).partition(" -o ")[0]), *library, "-w", "-x", "c++"]

    def _batch_name(self, file: str) -> str:
        path = self.root / file
        if path.suffix == ".cpp" and (str(path) not in self.commands or STAYS_ALONE.search(path.read_text())):
            return file.removesuffix(".cpp").replace("/", "-")
        target = self._command(file).partition("CMakeFiles/")[2].partition(".dir/")[0]
        return "mutations" if target.startswith("test_sim_without_") and file.startswith("tests/") else target

    def _write_batch(self, name: str, files: list[str]) -> Unit:
        """The analyzer skips an included file silently, unless its name ends in .cpp, and the main file includes it
        directly and has `UnifiedSource` in its name. So each header is included through a link with that ending,
        before any other file includes it."""
        self.folder.mkdir(parents=True, exist_ok=True)
        source, compiler = self.folder / f"UnifiedSource-{name}.cpp", self._compiler(files[0])

        def include(paths: list[Path]) -> None:
            source.write_text("".join(f'#include "{path}"  // NOLINT(bugprone-suspicious-include)\n' for path in paths))

        headers = [file for file in files if file.endswith(".h")]
        if len(headers) > 1:
            include([self.root / header for header in headers])
            code = self._output(*compiler, "-E", source)
            headers.sort(key=lambda header: code.rfind(f'/{header}"'))  # a header ends after those that it includes
        links = [self.folder / f"{header}.cpp" for header in headers]
        for link, header in zip(links, headers, strict=True):
            link.parent.mkdir(parents=True, exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(self.root / header)
        include(links + [self.root / file for file in files if file not in headers])
        beside_headers = sorted({f"-iquote{(self.root / header).parent}" for header in headers})
        # A test's one path runs under sanitizers, and the analyzer would take three quarters of its time here.
        has_product_code = any("tests" not in Path(file).parts for file in files)
        return Unit(source, compiler + beside_headers + FEWER_PATHS, len(files), has_product_code)

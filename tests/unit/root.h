#pragma once

// The top folder of the sources. tests/CMakeLists.txt defines it.
extern const char source_root[];

// The reference of deployment.yml: every key with its value, its default and its meaning.
//
// Settings stand at the top of the file for all machines, or in a machine for that one. Each
// setting is one entry of the table in settings.cpp. The entry is used to read the setting, to
// correct misspelled keys, to compare files at a reload, and to write the reference in
// docs/deployment.md. The keys of machines, terminals and services are checked and documented from
// the tables in keys.cpp.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/deployment.h"
#include "config/section.h"

namespace jetway::config {

// The reference's entry for a key. Its texts are Markdown.
struct Key {
    std::string name;
    std::string value;    // what it takes: "1 to 255"
    std::string missing;  // the value that holds if the key is missing
    std::string help;
};

struct Setting {
    Key key;  // the name is the path: `limits.queue`
    // Puts the value at `name`, if the section has one, into the machine.
    std::function<void(const Section&, std::string_view name, MachineConfig&)> read;
    // The value as the file writes it; empty: none.
    std::function<std::string(const MachineConfig&)> text;
    std::function<void(const MachineConfig& from, MachineConfig& to)> copy;
};

const std::vector<Setting>& settings();
const Setting& find_setting(std::string_view path);  // it must exist

// Reads the settings in `section`, the top of the file or a machine, into `machine`. Settings that
// the section doesn't have stay as they are.
void read_settings(const Section& section, MachineConfig& machine);

// Checks the keys of the top of the file or of a machine: settings, and the keys of the map `map`.
void check_settings_keys(const Section& section, std::string_view map);

// The keys of a map: "file", "machine", "service", "terminal", "network terminal" and so on.
const std::vector<Key>& keys_of(std::string_view map);
std::vector<std::string_view> names_of(const std::vector<Key>& keys);

// The tables of docs/deployment.md in Markdown, each with the name of its map; "settings" is one.
std::vector<std::pair<std::string, std::string>> reference();

}  // namespace jetway::config

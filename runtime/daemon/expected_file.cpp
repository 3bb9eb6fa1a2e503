#include "runtime/daemon/expected_file.h"

#include <set>
#include <sstream>

#include "envelope/address.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

constexpr std::size_t expected_changes_max = 512;
constexpr std::size_t expected_file_bytes_max = std::size_t{32} << 20U;

std::string changes_path(const std::string& path) {
    return path + ".changes";
}

StoredFile::Options expected_file_options(bool uses_thread) {
    return {.failure_event = "can't save the names of services",
            .durable = io::Durable::no,
            .uses_thread = uses_thread};
}

}  // namespace

ExpectedFile::ExpectedFile(Carriers& carriers, const std::string& path, bool uses_thread)
    : carriers_(carriers),
      names_file_(carriers, expected_file_options(uses_thread)),
      changes_file_(carriers, expected_file_options(uses_thread)) {
    names_file_.set_path(path);
    changes_file_.set_path(changes_path(path));
    if (!io::is_missing(changes_path(path))) {
        changes_file_.save({});
    }
}

std::vector<std::string> ExpectedFile::load(const std::string& path) {
    std::set<std::string> names;
    for (const std::string& file : {path, changes_path(path)}) {
        const base::Result<std::string> text = io::read_regular_file(file, expected_file_bytes_max);
        std::istringstream lines(text ? *text : std::string());
        for (std::string line; std::getline(lines, line);) {
            if (line.starts_with('!')) {
                names.erase(line.substr(1));
            } else {
                names.insert(line);
            }
        }
    }
    return {names.begin(), names.end()};
}

void ExpectedFile::save_all() {
    const router::Router& router = carriers_.router();
    const std::vector<std::string> names = router.expected_names(carriers_.loop().now());
    std::string text;
    for (const std::string& name : names) {
        text += name + "\n";
    }
    saved_names_ = names.size();
    has_passing_names_ = names.size() > 2 * router.services().attachments().instances().size();
    changes_.clear();
    names_file_.save(std::move(text));
    changes_file_.save({}, true);
}

void ExpectedFile::save_changes() {
    router::Router& router = carriers_.router();
    const services::ChangedNames::Names changed = router.take_unsaved_services();
    if (!changed || has_passing_names_ || saved_names_ <= expected_changes_max ||
        changes_.size() + 2 * changed->size() > expected_changes_max) {
        return save_all();
    }
    for (const std::string& name : *changed) {
        const bool is_attached = router.services().attachments().instances().contains(name);
        changes_[name] = is_attached;
        changes_[envelope::make_address(name, router.options().machine)] =
            is_attached && router.services().drains().of(name) == nullptr;
    }
    std::string text;
    for (const auto& [name, is_expected] : changes_) {
        text += (is_expected ? "" : "!") + name + "\n";
    }
    changes_file_.save(std::move(text));
}

}  // namespace jetway::daemon

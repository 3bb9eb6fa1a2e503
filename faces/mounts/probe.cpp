#include "faces/mounts/probe.h"

#include <algorithm>
#include <array>
#include <cctype>

namespace jetway::mounts {

namespace {

constexpr std::uint32_t health_bytes = 256;

bool says_healthy(std::string_view text) {
    constexpr std::array<std::string_view, 10> healthy = {
        "ok", "up", "healthy", "pass", "passing", "serving", "ready", "yes", "true", "1"};
    const auto is_letter = [](unsigned char c) { return std::isalnum(c) != 0; };
    const auto start = std::find_if(text.begin(), text.end(), is_letter);
    std::string word(start, std::find_if_not(start, text.end(), is_letter));
    std::transform(word.begin(), word.end(), word.begin(),
                   [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
    return std::find(healthy.begin(), healthy.end(), word) != healthy.end();
}

void read_health(Client& client, Fid file, const OnProbed& then) {
    client.read(file, 0, health_bytes,
                [&client, file, then](const base::Result<base::Bytes>& text) {
                    client.clunk(file);
                    then(text.has_value() && says_healthy(base::as_text(*text)),
                         text ? error("EIO", "its health file says otherwise") : text.error());
                });
}

void open_health(Client& client, Fid file, const OnProbed& then) {
    client.open(file, {.read = true}, [&client, file, then](const base::Result<Opened>& opened) {
        if (!opened) {
            client.clunk(file);
            return then(is_forbidden(opened.error()), opened.error());
        }
        read_health(client, file, then);
    });
}

}  // namespace

bool is_forbidden(const base::Error& why) {
    return why.code == "EPERM" || why.code == "EACCES";
}

void probe_tree(Client& client, Fid root, const OnProbed& then) {
    client.stat(root, [&client, root, then](const base::Result<FileInfo>& info) {
        if (!info) {
            return then(is_forbidden(info.error()), info.error());
        }
        if (!info->qid.is_directory()) {
            return then(true, {});
        }
        client.walk(root, {"health"}, [&client, then](const base::Result<Client::Found>& found) {
            if (!found) {  // healthy if the server says that there is no such file
                const base::Error& why = found.error();
                return then(!is_of_connection(why) && why.code != "ETIMEDOUT", why);
            }
            if (found->fid == no_fid) {
                return then(false, error("EIO"));
            }
            open_health(client, found->fid, then);
        });
    });
}

}  // namespace jetway::mounts

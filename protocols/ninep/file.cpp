#include "protocols/ninep/file.h"

#include <algorithm>

namespace jetway::ninep {

File::Names split_path(std::string_view path) {
    File::Names names;
    while (!path.empty()) {
        const std::string_view name = path.substr(0, path.find('/'));
        path.remove_prefix(std::min(name.size() + 1, path.size()));
        if (!name.empty()) {
            names.emplace_back(name);
        }
    }
    return names;
}

void File::linux_request(const Message& request, File* /*second*/, Reply<LinuxAnswer> reply) {
    const bool changes = request.type == Type::tsymlink || request.type == Type::tmknod ||
                         request.type == Type::trename || request.type == Type::tlink ||
                         request.type == Type::tmkdir || request.type == Type::trenameat ||
                         request.type == Type::tunlinkat;
    reply(error(changes ? "EACCES" : "EOPNOTSUPP"));
}

}  // namespace jetway::ninep

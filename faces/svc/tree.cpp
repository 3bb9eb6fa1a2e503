#include "faces/svc/tree.h"

#include <algorithm>
#include <map>

#include "envelope/digest.h"
#include "envelope/json.h"
#include "faces/mounts/mount.h"
#include "faces/svc/commands.h"
#include "faces/svc/lines.h"
#include "faces/svc/listings.h"
#include "faces/svc/route_files.h"
#include "faces/svc/service_files.h"

namespace jetway::svc {

namespace {

using FilePtr = std::unique_ptr<File>;
using Text = base::Result<std::string>;
// The files of a directory, by name.
using Files = std::map<std::string_view, std::function<FilePtr(const Location&)>>;

base::Result<Json> ask(const Location& at, const router::ControlRequest& request) {
    base::Result<Json> answer = at.tree.router().ask(request, at.client->arrival);
    return answer ? std::move(answer) : error("EIO", answer.error().detail);
}

// The answer of a control request: one value a line, or one row of `rows` a line.
Text view(const Location& at, std::string_view request, std::string_view rows) {
    const base::Result<Json> answer =
        ask(at, {.name = std::string(request), .texts = {}, .flags = {}, .numbers = {}});
    if (!answer) {
        return answer.error();
    }
    return rows.empty() ? fields_text(*answer) : rows_text(*answer, rows);
}

// The policy of one service, or lines of `SERVICE POLICY` for all, or for those that have one set.
Text policies(const Location& at, std::string_view service, bool set_only) {
    router::ControlRequest request{.name = "policy", .texts = {}, .flags = {}, .numbers = {}};
    if (!service.empty()) {
        request.texts.emplace("service", service);
    }
    const base::Result<Json> answer = ask(at, request);
    if (!answer) {
        return answer.error();
    }
    std::string text;
    for (const Json& row : (*answer)["services"]) {
        if (!set_only || row["revision"] != 0U) {
            text += (service.empty() ? row["name"].get<std::string>() + ' ' : "") +
                    row["policy"].get<std::string>() + '\n';
        }
    }
    return text;
}

// A value with a blank or a quote stands as a JSON string.
std::string as_argument(const std::string& value) {
    const auto is_plain = [](unsigned char c) { return c > ' ' && c != '"'; };
    return std::ranges::all_of(value, is_plain) ? value : envelope::write_json(value);
}

std::string last_error_line(const Location& at) {
    std::string line = at.client->last_error;
    std::ranges::replace_if(
        line, [](unsigned char c) { return c < ' '; }, ' ');
    return line.empty() ? line : line + '\n';
}

// The commands that bring another router into this one's state.
Text commands(const Location& at) {
    std::string text;
    for (const ServiceView& service : at.tree.router().services()) {
        bool draining = false;
        for (const InstanceView& instance : service.instances) {
            if (instance.machine != at.tree.router().machine) {
                continue;
            }
            draining = draining || instance.health == envelope::Health::draining;
            if (!instance.address.empty()) {
                text += "register " + service.name + ' ' + instance.address;
                if (instance.weight != 1 || instance.has_listed_weight) {
                    text += " weight=" + std::to_string(instance.weight);
                }
                text += instance.version.empty() ? "" : " version=" + as_argument(instance.version);
                text += instance.capabilities.empty()
                            ? ""
                            : " capabilities=" + as_argument(instance.capabilities);
                text += instance.check.empty() ? "" : " check=" + as_argument(instance.check);
                text += '\n';
            }
        }
        text += draining ? "drain " + service.name + '\n' : "";
    }
    const Text set = policies(at, {}, true);
    if (!set) {
        return set.error();
    }
    std::string_view left = *set;
    while (!left.empty()) {
        text += "policy " + std::string(take_line(left)) + '\n';
    }
    if (!at.client->last_error.empty()) {
        text += "# last error: " + last_error_line(at);
    }
    return text;
}

Text statistics(const Location& at) {
    const SessionCounters& counters = at.tree.counters();
    std::string text;
    for (const auto& [name, value] : std::initializer_list<std::pair<const char*, std::uint64_t>>{
             {"requests", counters.requests},
             {"errors", counters.errors},
             {"refused", counters.refused},
             {"malformed", counters.malformed},
             {"flushed", counters.flushed},
             {"unread", counters.unread},
             {"conversations", at.tree.conversations().size()},
             {"asked", at.tree.service_client().pending()},
             {"unclaimed", at.tree.service_client().dropped()}}) {
        text += std::string(name) + ' ' + std::to_string(value) + '\n';
    }
    return text;
}

// A line for each instance of a 9P service, or the number of instances.
std::string service_statistics(Tree& tree, const ServiceView& service) {
    if (tree.mounts() == nullptr || !service.is_ninep()) {
        return "instances " + std::to_string(service.instances.size()) + '\n';
    }
    std::string text;
    const std::string all = tree.mounts()->statistics();
    std::string_view left = all;
    while (!left.empty()) {
        const std::string_view line = take_line(left);
        if (line.starts_with(service.name + ' ')) {
            text += std::string(line.substr(service.name.size() + 1)) + '\n';
        }
    }
    return text;
}

template <typename Kind, typename... Arguments>
auto file(Arguments... arguments) {
    return [=](const Location& at) -> FilePtr { return std::make_unique<Kind>(at, arguments...); };
}

// Files with functions of their own, and one for each control request that only reads.
Files make_route_files() {
    Files files = {
        {"ctl", file<CommandFile>(commands, read_commands)},
        {"error", file<TextFile>([](const Location& at) -> Text { return last_error_line(at); })},
        {"event", file<EventFile>(true)},
        {"events", file<EventFile>(false)},
        {"explain", file<ExplainFile>()},
        {"log", file<TextFile>([](const Location& at) -> Text {
             return last_event_lines(*at.tree.router().events);
         })},
        {"policy",
         file<CommandFile>([](const Location& at) { return policies(at, {}, false); },
                           [](std::string_view lines) { return read_policies(lines, {}); })},
        {"stats", file<TextFile>(statistics)},
    };
    for (const router::RequestKind& kind : router::request_kinds()) {
        if (kind.is_view()) {
            files.emplace(kind.name, file<TextFile>([&kind](const Location& at) {
                              return view(at, kind.name, kind.list);
                          }));
        }
    }
    return files;
}

const Files& route_files() {
    static const Files files = make_route_files();
    return files;
}

// A text about a service, whose name is path[2].
auto about_service(std::string (*make)(Tree&, const ServiceView&)) {
    return file<TextFile>([make](const Location& at) -> Text {
        const ServiceView* service = at.tree.service(at.path[2]);
        if (service == nullptr) {
            return error("EIDRM");
        }
        return make(at.tree, *service);
    });
}

// /route/service/<name>/…
const Files& about_files() {
    static const Files files = {
        {"health",
         about_service([](Tree&, const ServiceView& service) { return health_text(service); })},
        {"instances",
         about_service([](Tree&, const ServiceView& service) { return instances_text(service); })},
        {"policy",
         [](const Location& at) -> FilePtr {
             return std::make_unique<CommandFile>(
                 at, [](const Location& of) { return policies(of, of.path[2], false); },
                 [name = at.path[2]](std::string_view lines) {
                     return read_policies(lines, name);
                 });
         }},
        {"stats", about_service(service_statistics)},
    };
    return files;
}

constexpr const char* service_files[] = {"clone", "health", "instances",
                                         "json",  "policy", "request"};
constexpr const char* conversation_files[] = {"ctl", "data", "remote", "status"};

FilePtr find_in(const Files& files, std::string_view name, const Location& at) {
    const auto found = files.find(name);
    return found != files.end() ? found->second(at) : nullptr;
}

FilePtr directory(const Location& at) {
    return std::make_unique<DirectoryFile>(at);
}

// Finds the directory that `..` leads to from the root of a 9P service.
mounts::Mounts::Parent parent_of(const Location& at) {
    return [at] {
        Path above = at.path;
        above.pop_back();
        return at.tree.find(above, at.client, at.user);
    };
}

// The root of a 9P service, or of one of its instances. Null if the client may not call it.
FilePtr enter_service(const Location& at, const std::string& service, const std::string& instance) {
    if (!at.client->check_call(service)) {
        return nullptr;
    }
    at.client->mounted.insert(service);
    return at.tree.mounts()->root(service, instance, at.user, parent_of(at));
}

// /route/service/<name>/inst/<machine.n>/…
FilePtr find_instance(const Location& at, const ServiceView& service) {
    const Path& path = at.path;
    const InstanceView* instance = service.find(path[4]);
    if (instance == nullptr) {
        return nullptr;
    }
    if (at.tree.mounts() != nullptr && instance->ninep) {
        return path.size() == 5 ? enter_service(at, service.name, path[4]) : nullptr;
    }
    if (path.size() == 5) {
        return directory(at);
    }
    if (path.size() == 6 && path[5] == "health") {
        return std::make_unique<TextFile>(
            at,
            [line = std::string(envelope::health_name(instance->health)) +
                    '\n'](const Location&) -> Text { return line; });
    }
    return path.size() == 6 && (path[5] == "request" || path[5] == "json")
               ? std::make_unique<RequestFile>(at, service.name + '@' + instance->machine)
               : nullptr;
}

// /route/…
FilePtr find_route(const Location& at) {
    const Path& path = at.path;
    if (path.size() == 1 || (path.size() == 2 && path[1] == "service")) {
        return directory(at);
    }
    if (path[1] != "service") {
        return path.size() == 2 && (path[1] == "error" || at.client->check_call("router"))
                   ? find_in(route_files(), path[1], at)
                   : nullptr;
    }
    const ServiceView* service = at.tree.service(path[2]);
    if (service == nullptr) {
        return nullptr;
    }
    if (path.size() == 3 || (path.size() == 4 && path[3] == "inst")) {
        return directory(at);
    }
    if (path[3] == "inst") {
        return find_instance(at, *service);
    }
    return path.size() == 4 ? find_in(about_files(), path[3], at) : nullptr;
}

// /<name>/<n>/…
FilePtr find_conversation(const Location& at) {
    const Path& path = at.path;
    std::shared_ptr<Conversation> found =
        at.tree.conversations().find(path[0], path[1], *at.client);
    if (found == nullptr || path.size() > 3) {
        return nullptr;
    }
    if (path.size() == 2) {
        return directory(at);
    }
    if (path[2] == "ctl") {
        return std::make_unique<ControlFile>(at, path[0], std::move(found));
    }
    if (path[2] == "data") {
        return std::make_unique<DataFile>(at, std::move(found));
    }
    if (path[2] != "remote" && path[2] != "status") {
        return nullptr;
    }
    return std::make_unique<TextFile>(
        at, [weak = std::weak_ptr(found)](const Location& of) -> Text {
            const std::shared_ptr<Conversation> still = weak.lock();
            if (still == nullptr) {
                return error("EIDRM");
            }
            return of.path[2] == "remote" ? still->remote() + '\n'
                                          : still->settings() + still->status();
        });
}

// /<name>/… of a service that isn't a 9P server
FilePtr find_service(const Location& at) {
    const Path& path = at.path;
    if (path.size() == 1) {
        return directory(at);
    }
    if (path.size() == 2 && (path[1] == "request" || path[1] == "json")) {
        return std::make_unique<RequestFile>(at, path[0]);
    }
    if (path.size() == 2 && path[1] == "clone") {
        return std::make_unique<ControlFile>(at, path[0], nullptr);
    }
    if (path.size() == 2 && path[1] != "stats" && about_files().count(path[1]) == 1) {
        Location same = at;
        same.path = {"route", "service", path[0], path[1]};
        return find_route(same);
    }
    return find_conversation(at);
}

}  // namespace

Tree::Tree(RouterAccess router, ServiceClient& services, mounts::Mounts* mounts)
    : router_(std::move(router)),
      service_client_(services),
      mounts_(mounts),
      conversations_(services) {}

Tree::~Tree() = default;

Qid Tree::qid_of(const Path& path, bool directory) const {
    std::string text;
    for (const std::string& name : path) {
        text += '/' + name;
    }
    return {directory ? qid_type::directory : qid_type::file, 0,
            envelope::first_of_sha256(base::as_bytes(text))};
}

const ServiceView* Tree::service(std::string_view name) const {
    const std::vector<ServiceView>& all = router_.services();
    const auto found = std::lower_bound(
        all.begin(), all.end(), name,
        [](const ServiceView& view, std::string_view wanted) { return view.name < wanted; });
    return found != all.end() && found->name == name ? &*found : nullptr;
}

std::unique_ptr<File> Tree::find(const Path& path, const std::shared_ptr<Client>& client,
                                 const User& user) {
    const Location at{*this, path, client, user};
    if (path.empty()) {
        return directory(at);
    }
    if (path[0] == "route") {
        return find_route(at);
    }
    const ServiceView* found = service(path[0]);
    if (found == nullptr) {
        return nullptr;
    }
    if (mounts_ == nullptr || !found->is_ninep()) {
        return find_service(at);
    }
    return path.size() == 1 ? enter_service(at, found->name, {}) : nullptr;
}

std::vector<std::string> Tree::list(const Path& path, const Client& client) const {
    std::vector<std::string> names;
    const auto add_names_of = [&names](const Files& files) {
        for (const auto& [name, make] : files) {
            names.emplace_back(name);
        }
    };
    const auto add_services = [&] {
        for (const ServiceView& view : router_.services()) {
            if (!path.empty() || view.name != "route") {
                names.push_back(view.name);
            }
        }
    };
    if (path.empty()) {
        names = {"route"};
        add_services();
    } else if (path[0] != "route") {
        if (path.size() == 1) {
            names.assign(std::begin(service_files), std::end(service_files));
            for (std::string& number : conversations_.numbers(path[0], client)) {
                names.push_back(std::move(number));
            }
        } else {
            names.assign(std::begin(conversation_files), std::end(conversation_files));
        }
    } else if (path.size() == 1) {
        add_names_of(route_files());
        names.emplace_back("service");
    } else if (path.size() == 2) {
        add_services();
    } else if (path.size() == 3) {
        add_names_of(about_files());
        names.emplace_back("inst");
    } else if (path.size() == 4) {
        if (const ServiceView* view = service(path[2])) {
            for (const InstanceView& instance : view->instances) {
                names.push_back(instance.id());
            }
        }
    } else {
        names = {"health", "json", "request"};
    }
    return names;
}

}  // namespace jetway::svc

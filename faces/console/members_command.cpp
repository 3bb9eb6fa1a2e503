// `members`: the machines of the mesh, with their versions and the expiry of their certificates.
#include <algorithm>
#include <deque>
#include <map>
#include <nlohmann/json.hpp>

#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::console {

namespace {

class MembersCommand final : public Command {
public:
    explicit MembersCommand(bool json) : json_(json) {}

    void start(Host& host) override {
        questions_ = {{"graph", host.machine()}, {"certificates", host.machine()}};
        ask_more(host);
    }

    void on_answer(Host& host, std::uint64_t id,
                   const base::Result<envelope::Json>& answer) override {
        const Question question = asked_.extract(id).mapped();
        if (!answer && (question.request == "graph" || answer.error().code == "closed")) {
            return host.fail("members at " + host.machine(), answer.error());
        }
        if (answer && question.request == "graph") {
            read_graph(*answer);
        } else if (answer && question.request == "status") {
            read_status(members_[question.machine], *answer);
        } else if (answer) {
            read_certificates(*answer, question.machine == host.machine());
        }
        ask_more(host);
    }

private:
    struct Question {
        std::string request;
        std::string machine;
    };
    struct Member {
        bool is_up = false;
        bool is_revoked = false;  // a certificate of it; it may have a newer one
        bool is_issued = false;   // it has a certificate that isn't revoked
        bool is_from_former_ca = false;
        std::string version;
        std::uint64_t expires_unix_ms = 0;
        std::uint64_t revocations = 0;

        std::string state() const {
            return is_up ? "up" : is_revoked && !is_issued ? "revoked" : "unreachable";
        }
    };

    void read_graph(const envelope::Json& graph) {
        for (const envelope::Json& row : list_at(graph, "machines")) {
            members_.try_emplace(text_at(row, "machineId"));
            if (flag_at(row, "reachable")) {
                questions_.push_back({"status", text_at(row, "machineId")});
            }
        }
        for (const envelope::Json& row : list_at(graph, "missing")) {
            members_[text_at(row, "machineId")].is_issued = true;
        }
        for (const envelope::Json& row : list_at(graph, "cutOff")) {
            for (const envelope::Json& name : list_at(row, "machines")) {
                members_.try_emplace(name.is_string() ? name.get<std::string>() : std::string());
            }
        }
    }

    static void read_status(Member& member, const envelope::Json& status) {
        member.is_up = true;
        member.version = text_at(status, "version");
        member.expires_unix_ms = number_at(object_at(status, "certificate"), "expiresUnixMs");
        member.revocations = number_at(status, "revocations");
    }

    void read_certificates(const envelope::Json& answer, bool is_first) {
        for (const envelope::Json& row : list_at(answer, "revocations")) {
            members_[text_at(row, "machineId")].is_revoked = true;
        }
        for (const envelope::Json& row : list_at(answer, "issued")) {
            Member& member = members_[text_at(row, "machineId")];
            member.is_issued = true;
            member.is_from_former_ca = flag_at(row, "formerCa");
            member.expires_unix_ms =
                member.is_up ? member.expires_unix_ms : number_at(row, "expiresUnixMs");
        }
        revocations_ = std::max<std::uint64_t>(revocations_, list_at(answer, "revocations").size());
        if (is_first) {
            issuer_ = text_at(object_at(answer, "certificate"), "issuer");
            if (!issuer_.empty() && issuer_ != text_at(answer, "machineId")) {
                questions_.push_back({"certificates", issuer_});
            }
        }
    }

    void ask_more(Host& host) {
        constexpr std::size_t in_flight_max = 32;
        for (; asked_.size() < in_flight_max && !questions_.empty(); questions_.pop_front()) {
            const Question& next = questions_.front();
            asked_.emplace(host.ask({.name = next.request, .machine = next.machine}), next);
        }
        if (asked_.empty()) {
            host.print(json_ ? json_line(as_json()) + "\n" : as_text(host));
            host.finish();
        }
    }

    envelope::Json as_json() const {
        envelope::Json rows = envelope::Json::array();
        for (const auto& [name, member] : members_) {
            rows.push_back({{"machineId", name},
                            {"state", member.state()},
                            {"version", member.version},
                            {"expiresUnixMs", member.expires_unix_ms},
                            {"formerCa", member.is_from_former_ca},
                            {"revocations", member.revocations}});
        }
        return {{"schema", "jetway.members/1"}, {"issuer", issuer_}, {"members", std::move(rows)}};
    }

    std::string as_text(const Host& host) const {
        const auto now = static_cast<std::uint64_t>(
            std::chrono::duration_cast<std::chrono::milliseconds>(host.wall().time_since_epoch())
                .count());
        Table table({"MACHINE", "STATE", "VERSION", "CERTIFICATE EXPIRES", "NOTE"});
        for (const auto& [name, member] : members_) {
            const std::uint64_t expires = member.expires_unix_ms;
            const bool is_behind = member.is_up && member.revocations < revocations_;
            table.add({name,
                       {member.state(), member.is_up ? Tone::good : Tone::bad},
                       member.version,
                       expires == 0     ? Cell("")
                       : expires >= now ? Cell("in " + format_age(expires - now))
                                        : Cell(format_age(now - expires) + " ago", Tone::bad),
                       is_behind ? Cell("lacks " + format_plural(revocations_ - member.revocations,
                                                                 "revocation"),
                                        Tone::bad)
                       : member.is_from_former_ca ? Cell("certificate of a former CA", Tone::bad)
                                                  : Cell(name == issuer_ ? "issuer" : "")});
        }
        return table.text(host.colour());
    }

    bool json_;
    std::deque<Question> questions_;
    std::map<std::uint64_t, Question> asked_;
    std::map<std::string, Member> members_;
    std::string issuer_;
    std::uint64_t revocations_ = 0;
};

}  // namespace

Made make_members(const Words& words) {
    return CommandPtr(std::make_unique<MembersCommand>(words.has("--json")));
}

}  // namespace jetway::console

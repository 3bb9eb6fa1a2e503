// Cause: why something has failed, in a form that programs such as `doctor` can read. It is more
// exact than an error's code, and it stays the same when the message is reworded. Most failures
// have none. docs/protocol.md lists the codes, under "Causes".
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace jetway::base {

namespace cause {
inline constexpr const char* access_rule = "access-rule";
inline constexpr const char* answer_lost = "answer-lost";
inline constexpr const char* caller_gone = "caller-gone";
inline constexpr const char* command = "command";
inline constexpr const char* confined = "confined";
inline constexpr const char* confined_question = "confined-question";
inline constexpr const char* given_up = "given-up";
inline constexpr const char* hang_up = "hang-up";
inline constexpr const char* invalid_certificate = "invalid-certificate";
inline constexpr const char* link_dropped = "link-dropped";
inline constexpr const char* no_hello = "no-hello";
inline constexpr const char* not_invited = "not-invited";
inline constexpr const char* overload = "overload";
inline constexpr const char* own_certificate_refused = "own-certificate-refused";
inline constexpr const char* revoked = "revoked";
inline constexpr const char* storage = "storage";
inline constexpr const char* unreachable = "unreachable";
inline constexpr const char* untrusted_revocation = "untrusted-revocation";
inline constexpr const char* waited_in_vain = "waited-in-vain";
inline constexpr const char* wrong_certificate = "wrong-certificate";
inline constexpr const char* wrong_machine = "wrong-machine";
}  // namespace cause

struct Cause {
    // The names of the two fields in events, in answers and in GOODBYE.
    static constexpr const char* code_key = "causeCode";
    static constexpr const char* machine_key = "causeMachine";
    static constexpr std::size_t size_max = 128;  // bytes, as for a machine's name

    // Both texts may come from a peer. One that is too long is dropped, because its beginning
    // could be the name of another machine.
    static Cause of(std::string_view code, std::string_view machine = {}) {
        return {std::string(code.size() <= size_max ? code : ""),
                std::string(machine.size() <= size_max ? machine : "")};
    }

    // Returns these fields, followed by those of the cause that aren't empty.
    using Fields = std::vector<std::pair<std::string, std::string>>;
    Fields after(Fields fields) const {
        if (!code.empty()) {
            fields.emplace_back(code_key, code);
            if (!machine.empty()) {
                fields.emplace_back(machine_key, machine);
            }
        }
        return fields;
    }

    std::string code{};
    std::string machine{};  // the machine that the cause is about, if there is one
};

// Why something is refused: a sentence for people, and one of the codes above for programs.
struct Reason {
    Reason(std::string sentence, std::string_view code = {})
        : text(std::move(sentence)), cause(code) {}
    Reason(const char* sentence) : text(sentence) {}

    std::string text;
    std::string_view cause{};
};

}  // namespace jetway::base

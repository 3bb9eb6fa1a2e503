// The verbs that ask routers something, for the command line and the debug terminal.
//
// Every control request (router/control/control_requests.h) is a verb, with the options and the help text
// of its row there. The table in verbs.cpp adds to some of them, and has the verbs that aren't
// control requests. To add a verb, add a row to one of the two tables, and write its function and
// its text.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "faces/console/command.h"
#include "faces/console/words.h"
#include "router/control/control_requests.h"

namespace jetway::console {

// The meaning of a word in a line, for completion with Tab.
enum class Kind { word, service, machine, destination, level };

struct Verb {
    std::string name;
    std::string words{};                       // what follows the name: "DEST [COUNT]"
    std::string summary{};                     // one line
    std::string more{};                        // more help, whole sentences
    std::vector<std::string_view> examples{};  // lines for the command line, without "jetway "
    // How many words may follow the name. `kinds` says what each of them means; its last entry
    // holds for all further words. `choices` are fixed words that can stand in the first place too.
    std::size_t least = 0;
    std::size_t most = 0;
    std::vector<Kind> kinds{};
    std::vector<std::string_view> choices{};
    std::vector<Option> options{};
    std::string_view at = "--at";  // the command line's option for the machine to ask; empty: none
    base::Duration timeout = std::chrono::seconds(5);
    // Makes the command, or says what is wrong with the words (error `usage`). Empty for verbs that
    // only change the debug terminal itself.
    std::function<base::Result<CommandPtr>(const Words& words)> make{};

    std::string usage() const { return words.empty() ? name : name + " " + words; }
};

const std::vector<Verb>& verbs();
// The verb for a control request, made from its row in router/control/control_requests.cpp alone.
Verb verb_of(const router::RequestKind& kind);
inline const Option json_option = {"--json", "", "print JSON"};
const Verb* find_verb(std::string_view name);

// Reads the words after the verb and makes the command. Error `usage`.
base::Result<CommandPtr> make_command(const Verb& verb, const Words& words);

// The texts of `help` and `help VERB`.
std::string help_text();
std::string help_text(const Verb& verb);
// Error `usage`, with what was probably meant.
base::Error no_such_verb(std::string_view name);

}  // namespace jetway::console

#include "cli/membership/join_machine.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "base/hex.h"
#include "cli/input.h"
#include "cli/machine/systemd.h"
#include "cli/membership/join_client.h"
#include "cli/membership/member_files.h"
#include "cli/mesh_facts.h"
#include "cli/names/names.h"
#include "config/state_files.h"
#include "envelope/claims.h"
#include "envelope/digest.h"
#include "protocols/enrollment/validity.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::cli {

namespace {

std::uint16_t default_listen_port(const enrollment::Token& token) {
    constexpr std::uint16_t usual_port = 9001;
    const base::Address& first = token.addresses.front();
    return first.is_websocket() ? usual_port : first.port;
}

// The key is on the disk before the issuer sees it. With the same token, the next run takes the same
// key, by which the issuer knows it.
base::Result<std::string> begin_join(const SetupJournal& journal, const enrollment::Token& token) {
    const std::string heading = envelope::sha256_hex(token.secret) + "\n";
    const std::string earlier = journal.earlier_note().value_or("");
    const std::string key =
        earlier.starts_with(heading) ? earlier.substr(heading.size()) : io::new_private_key();
    const base::Result<void> begun = journal.begin(heading + key);
    return begun ? base::Result<std::string>(key) : begun.error();
}

// False if the issuer may have made a certificate, although none has arrived.
bool is_join_refused(const base::Error& error) {
    return error.code == "forbidden" || error.code == "overloaded" || error.code == "no-router" ||
           error.code == "certificate";
}

base::Result<std::vector<NewMachine::File>> files_of_answer(const enrollment::Message& answer,
                                                            const std::string& key) {
    const base::Result<io::Certificate> certificate = io::parse_certificate(answer.certificate);
    const auto trust = io::TlsContext::trusting(answer.ca);
    if (!enrollment::check_machine_name(answer.machine) || !certificate || !trust ||
        !(*trust)->has_issuer_of(answer.certificate) || !certificate->names_dns(answer.machine)) {
        return base::Error{"certificate",
                           "the issuer's answer has no certificate for this machine"};
    }
    std::vector<NewMachine::File> files{{answer.machine + ".key", key},
                                        {answer.machine + ".pem", answer.certificate},
                                        {"ca.pem", answer.ca}};
    if (!answer.mesh.empty()) {
        const base::Result<envelope::MeshDocument> document = envelope::read_mesh_document(
            envelope::from_base64(answer.mesh).value_or(base::Bytes()));
        if (!document) {
            return base::Error{"certificate", document.error().detail + ": upgrade this machine"};
        }
        // It comes first, so that no router has a certificate without the rules.
        files.insert(files.begin(),
                     {daemon::mesh_copy_of_folder, config::mesh_document_text(*document)});
    }
    return files;
}

// The issuer chooses the name of an ephemeral member, so a file that is kept can need another one.
base::Result<void> rename_own_machine(const std::string& file, const std::string& name) {
    const base::Result<std::string> old = io::read_regular_file(file, join_file_bytes_max);
    if (!old) {
        return old.error();
    }
    std::string text = "\n" + *old;
    const std::size_t at = std::min(text.find("\nmachine:"), text.size());
    text.replace(at, text.find('\n', at + 1) - at, "\nmachine: \"" + name + "\"");
    text.erase(0, 1);
    const config::Checked checked = config::parse_deployment(text);
    if (!checked.deployment || !checked.deployment->machine(name)) {
        return base::Error{"config",
                           "this machine has joined as " + name + ": give it that name in " + file};
    }
    return rewrite_kept_file(file, text);
}

// One run of join_machine().
class MachineJoin {
public:
    explicit MachineJoin(const JoinRequest& request)
        : request_(request),
          options_(request.setup),
          token_(request.token),
          former_(former_member(options_.file, token_)),
          identity_(former_ ? identity_of(*former_, options_.file) : std::nullopt),
          machine_{.file = options_.file,
                   .name = token_.issuer,  // any name, until the issuer has given one
                   .issuer = token_.issuer,
                   .seeds = token_.addresses,
                   .listen = options_.listen,
                   .relays = request.relays},
          journal_(
              std::make_unique<SetupJournal>("join", former_ ? ca_folder_of(*former_, options_.file)
                                                             : machine_.certificates_folder())),
          file_proxy_(former_ ? proxy_of(*former_) : transport::ProxySettings()),
          caller_proxy_(file_proxy_.url.empty() ? proxy_of_environment()
                                                : transport::ProxySettings()) {
        if (request.listens && options_.listen.empty()) {
            machine_.listen_everywhere({.port = default_listen_port(token_)});
        }
    }

    base::Result<JoinOutcome> run() {
        if (const base::Result<void> fits = check_kept_file(); !fits) {
            return fits.error();
        }
        if (is_packaged(options_.file)) {
            adopt_packaged_proxy();
        }
        if (!identity_ || journal_->is_unfinished() || !is_identity_for_token()) {
            return enroll();
        }
        const io::Certificate& own = identity_->certificate;
        const bool is_valid =
            enrollment::Validity{own.not_before, own.not_after}.includes(daemon::unix_seconds());
        if (is_valid && !request_.asks_if_valid && !may_rejoin()) {
            return stay(std::nullopt);
        }
        token_ = with_addresses(
            token_, daemon::with_stored_mesh_file(*former_, io::folder_of(options_.file)).seeds);
        const base::Result<enrollment::Message> standing = ask_to_join(
            token_, {.request = "check", .certificate = identity_->pem.certificate}, file_proxy_);
        if (!standing && standing.error().cause.code == base::cause::revoked) {
            return may_rejoin() ? enroll() : standing.error();
        }
        if (!is_valid) {
            return enroll();
        }
        return stay(standing ? std::nullopt : std::optional(standing.error()));
    }

private:
    bool is_ephemeral() const { return identity_ && identity_->claims.is_ephemeral; }
    bool has_same_token() const { return identity_->claims.token == id_of_token(token_); }
    // An ephemeral member has its token's roles, so another token makes another member.
    bool is_identity_for_token() const {
        return has_same_token() || (!is_ephemeral() && token_.is_for_ca(identity_->ca));
    }
    bool may_rejoin() const {
        using Rejoin = JoinRequest::Rejoin;
        return !is_ephemeral() && request_.rejoin != Rejoin::never &&
               (request_.rejoin == Rejoin::always || !has_same_token());
    }
    std::string asked_name() const {
        return former_ && !is_ephemeral() ? former_->name : options_.machine;
    }
    std::string listen_host() const {
        return former_ && !former_->listen.empty() ? former_->listen.front().host
                                                   : machine_.listen_host();
    }

    base::Result<void> check_kept_file() const {
        if (!former_) {
            return {};
        }
        if (!options_.machine.empty() && options_.machine != asked_name()) {
            return base::Error{
                "usage",
                options_.file + " says that this machine is " + former_->name +
                    ". To join under another name, stop the router, and move that file and " +
                    journal_->folder() + " away"};
        }
        if (former_->router.relays && !request_.relays) {
            return base::Error{"usage",
                               "this machine keeps " + options_.file +
                                   ", so write `relay: false` there instead of --no-relay"};
        }
        return options_.names ? check_takes_names(options_.file, former_->name)
                              : base::Result<void>();
    }

    base::Result<JoinOutcome> stay(std::optional<base::Error> why_unconfirmed) const {
        if (const base::Result<void> same = check_same_setup(options_, *former_); !same) {
            return same.error();
        }
        return JoinOutcome{.certificate = identity_->certificate,
                           .why_unconfirmed = std::move(why_unconfirmed)};
    }

    base::Result<void> prepare() {
        const std::string name = asked_name();
        base::Result<void> done =
            name.empty() ? base::Result<void>() : enrollment::check_machine_name(name);
        done = done && options_.names ? check_may_apply_names() : done;
        if (!former_) {
            return done ? machine_.prepare(*journal_) : done;
        }
        done = done ? check_writable(journal_->folder()) : done;
        if (done && is_ephemeral() && !has_same_token()) {
            done = check_writable(io::folder_of(options_.file));
        }
        return done ? journal_->lock() : done;
    }

    base::Result<JoinOutcome> enroll() {
        if (const base::Result<void> prepared = prepare(); !prepared) {
            return prepared.error();
        }
        const bool is_return = is_ephemeral() && has_same_token();
        const base::Result<std::string> key =
            is_return ? identity_->pem.key : begin_join(*journal_, token_);
        const base::Result<std::string> csr = key ? io::signing_request(*key) : key;
        if (!csr) {
            return csr.error();
        }
        const base::Result<enrollment::Message> answer =
            ask_to_join(token_,
                        {.request = "join",
                         .secret = base::to_hex(token_.secret),
                         .machine = asked_name(),
                         .host = own_machine_name({}),
                         .csr = *csr,
                         .certificate = is_return ? identity_->pem.certificate : "",
                         .listen = listen_host()},
                        file_proxy_);
        if (!answer && is_join_refused(answer.error())) {
            journal_->cancel();
        }
        return answer ? install(*answer, *key) : with_advice(answer.error());
    }

    base::Error with_advice(base::Error error) const {
        if (error.code == "no-router" && file_proxy_.url.empty() &&
            proxy_of_environment().url.empty()) {
            error.detail += ". The router of " + token_.issuer +
                            " must run, and its port must be open. Behind a proxy, " +
                            (request_.listens ? "run `sudo https_proxy=URL jetway join …`"
                                              : "set `https_proxy`");
        }
        return error;
    }

    base::Result<JoinOutcome> install(const enrollment::Message& answer, const std::string& key) {
        const auto files = files_of_answer(answer, key);
        if (!files) {
            return files.error();
        }
        const io::Certificate certificate = *io::parse_certificate(answer.certificate);
        machine_.name = answer.machine;
        const envelope::Claims claims = envelope::read_claims(certificate.uris);
        machine_.relays = machine_.relays && !claims.is_ephemeral && !claims.limits;
        if (const auto written = former_ ? update_former(*files) : machine_.write(*files);
            !written) {
            return written.error();
        }
        return JoinOutcome{.certificate = certificate,
                           .journal = std::move(journal_),
                           .has_kept_file = former_.has_value(),
                           .listen_host = listen_host(),
                           .proxy = caller_proxy_};
    }

    base::Result<void> update_former(const std::vector<NewMachine::File>& files) const {
        base::Result<void> done = write_certificates(journal_->folder(), files);
        if (machine_.name == former_->name) {
            // A run that was cut off may have written the file that is kept.
            return done ? io::sync_folder(io::folder_of(options_.file)) : done;
        }
        done = done ? rename_own_machine(options_.file, machine_.name) : done;
        if (done && is_ephemeral()) {
            const AsOwnerOf owner(journal_->folder());
            static_cast<void>(io::remove_file(identity_->files.key));
            static_cast<void>(io::remove_file(identity_->files.certificate));
        }
        return done;
    }

    const JoinRequest& request_;
    const SetupOptions& options_;
    enrollment::Token token_;
    std::optional<config::MachineConfig> former_;
    std::optional<MemberIdentity> identity_;
    NewMachine machine_;
    std::unique_ptr<SetupJournal> journal_;
    transport::ProxySettings file_proxy_;
    transport::ProxySettings caller_proxy_;
};

}  // namespace

base::Result<enrollment::Token> take_join_token(const std::string& file) {
    std::string text;
    if (char* value = std::getenv(join_token_variable)) {
        text = value;
        ::explicit_bzero(value, text.size());
        ::unsetenv(join_token_variable);
    }
    if (file == "-") {  // /dev/stdin can't be opened if it is a socket, or another user's pipe
        const base::Result<std::string> piped = read_stdin();
        return piped ? enrollment::parse_token(*piped) : piped.error();
    } else if (enrollment::parse_token(file)) {
        return base::Error{"usage",
                           "--token-file takes the name of a file: put the token into one, or into "
                           "JETWAY_JOIN_TOKEN"};
    } else if (!file.empty()) {
        const base::Result<std::string> saved = io::read_file(file, join_file_bytes_max);
        return saved ? enrollment::parse_token(*saved) : saved.error();
    } else if (text.empty()) {
        return base::Error{
            "usage",
            "expected a TOKEN from `jetway invite`: set JETWAY_JOIN_TOKEN, or give --token-file"};
    }
    return enrollment::parse_token(text);
}

std::string id_of_token(const enrollment::Token& token) {
    return envelope::sha256_hex(base::as_bytes(base::to_hex(token.secret)));
}

std::string ignored_part_of(const enrollment::Token& token, const std::string& asked_name,
                            const JoinOutcome& outcome) {
    const io::Certificate& certificate = outcome.certificate;
    const envelope::Claims claims = envelope::read_claims(certificate.uris);
    const std::string name = certificate.subject();
    if (claims.is_ephemeral && !asked_name.empty() && asked_name != name) {
        return "--machine has no effect, because the issuer names an ephemeral member";
    }
    if (claims.token == id_of_token(token) || outcome.journal) {
        return {};
    }
    return "the token was not used, so its name, roles and limits don't apply. This machine "
           "stays " +
           name + ", with " +
           (claims.roles.empty() ? "no role" : "the roles " + name_list(claims.roles)) +
           (claims.limits ? ", and it " + claims.limits->text() : ", and it is NOT confined") +
           ". If it is a copy of another machine's disk, stop it, move its deployment file and "
           "certificates (or an agent's folder) away, and join again. Only if no other machine "
           "is " +
           name + ": at the issuer, `jetway roles " + name +
           "` changes its roles, and revoking it lets it join with other limits";
}

base::Result<JoinOutcome> join_machine(const JoinRequest& request) {
    base::Result<JoinOutcome> outcome = MachineJoin(request).run();
    // The same command may have written the file while this one waited for its turn.
    return !outcome && outcome.error().code == "EEXIST" ? MachineJoin(request).run()
                                                        : std::move(outcome);
}

enrollment::Token with_addresses(enrollment::Token token, const std::vector<base::Address>& more) {
    for (const base::Address& address : more) {
        if (address.is_encrypted() &&
            token.addresses.size() < 3 * enrollment::Token::addresses_max &&
            std::ranges::count(token.addresses, address.text(), &base::Address::text) == 0) {
            token.addresses.push_back(address);
        }
    }
    return token;
}

}  // namespace jetway::cli

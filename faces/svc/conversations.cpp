#include "faces/svc/conversations.h"

#include <algorithm>
#include <vector>

#include "base/units.h"
#include "envelope/address.h"
#include "faces/svc/lines.h"
#include "protocols/ninep/errors.h"

namespace jetway::svc {

namespace {

constexpr std::size_t most_headers = 64;
constexpr std::size_t longest_header = 4'096;
constexpr base::Duration longest_timeout = std::chrono::hours(1);

std::size_t bytes_of(const std::map<std::string, std::string>& headers) {
    std::size_t bytes = 0;
    for (const auto& [key, value] : headers) {
        bytes += key.size() + value.size();
    }
    return bytes;
}

}  // namespace

Conversation::~Conversation() {
    is_closed_ = true;
    for (const RequestId id : pending_) {
        client_.cancel(id);
    }
    owner_->bytes.used -= unread_ + bytes_of(settings_.headers);
    --owner_->conversations.used;
}

// A program may write jobs and never ask for their answers. Those jobs must still run.
bool Conversation::is_detached() const {
    return !is_awaited_ && !(is_closed_ ? settings_.cancels_on_close : settings_.has_own_timeout);
}

std::string Conversation::remote() const {
    return settings_.machine.empty() ? service_
                                     : envelope::make_address(service_, settings_.machine);
}

base::Result<void> Conversation::apply(Settings& settings, std::string_view line) {
    const std::size_t blank = std::min(line.find(' '), line.size());
    const std::string_view verb = line.substr(0, blank);
    const std::string_view rest = line.substr(std::min(blank + 1, line.size()));
    if (verb == "header") {
        const std::size_t equals = rest.find('=');
        if (equals == std::string_view::npos || equals == 0 || rest.size() > longest_header) {
            return refused_line(line, "expected `header KEY=VALUE`");
        }
        if (settings.headers.size() >= most_headers) {
            return refused_line(line, "a conversation has at most 64 headers");
        }
        settings.headers.insert_or_assign(std::string(rest.substr(0, equals)),
                                          std::string(rest.substr(equals + 1)));
    } else if (verb == "replyTo") {
        const envelope::Address to = envelope::split_address(rest);
        if (!envelope::valid_address(rest) || to.everywhere() || to.service == "router") {
            return refused_line(line, "expected `replyTo SERVICE` or `replyTo SERVICE@MACHINE`");
        }
        settings.reply_to = rest;
    } else if (verb == "machine") {
        if (!envelope::valid_name(rest)) {
            return refused_line(line, "expected `machine NAME`");
        }
        settings.machine = rest;
    } else if (verb == "timeout") {
        const base::Result<base::Duration> timeout = base::parse_duration(rest);
        if (!timeout) {
            return refused_line(line, timeout.error().detail);
        }
        if (*timeout <= base::Duration::zero() || *timeout > longest_timeout) {
            return refused_line(line, "a timeout is above 0 and at most 1h");
        }
        settings.timeout = *timeout;
        settings.has_own_timeout = true;
    } else if (verb == "onClose") {
        if (rest != "cancel") {
            return refused_line(line, "expected `onClose cancel`");
        }
        settings.cancels_on_close = true;
    } else {
        return refused_line(line, "expected header, replyTo, timeout or machine");
    }
    return {};
}

base::Result<void> Conversation::command(std::string_view lines) {
    Settings fresh = settings_;
    while (!lines.empty()) {
        const std::string_view line = take_line(lines);
        if (!line.empty()) {
            if (base::Result<void> done = apply(fresh, line); !done) {
                return done;
            }
        }
    }
    if (!owner_->take(owner_->bytes, bytes_of(fresh.headers))) {
        return error("EAGAIN", "too many headers and unread answers: close some files");
    }
    owner_->bytes.used -= bytes_of(settings_.headers);
    settings_ = std::move(fresh);
    return {};
}

std::string Conversation::settings() const {
    std::string text;
    for (const auto& [key, value] : settings_.headers) {
        text += "header " + key + '=' + value + '\n';
    }
    if (!settings_.reply_to.empty()) {
        text += "replyTo " + settings_.reply_to + '\n';
    }
    if (!settings_.machine.empty()) {
        text += "machine " + settings_.machine + '\n';
    }
    text += settings_.cancels_on_close ? "onClose cancel\n" : "";
    return text + "timeout " + base::format_duration(settings_.timeout) + '\n';
}

std::string Conversation::status() const {
    return "sent " + std::to_string(sent_) + "\nanswered " + std::to_string(received_) +
           "\nwaiting " + std::to_string(pending_.size()) + "\nunread " +
           std::to_string(answers_.size()) + '\n';
}

base::Result<void> Conversation::request(base::Bytes data, const Client& writer,
                                         base::Instant now) {
    if (pending_.size() + answers_.size() >= most_requests || unread_ > most_unread) {
        return error("EAGAIN", "too many answers of this conversation wait to be read");
    }
    ServiceRequest request{remote(),           std::move(data),   settings_.headers,
                           settings_.reply_to, settings_.timeout, owner_};
    request.client = &writer;
    request.is_detached = [this] { return is_detached(); };
    if (!settings_.reply_to.empty()) {
        ++sent_;
        return client_.send(request);
    }
    const auto id = std::make_shared<RequestId>(0);  // known before the answer comes
    const base::Result<RequestId> sent = client_.request(
        request, now,
        [this, id](base::Result<base::Bytes> answer) { on_answer(*id, std::move(answer)); });
    if (!sent) {
        return sent.error();
    }
    ++sent_;
    *id = *sent;
    pending_.insert(*id);
    return {};
}

void Conversation::on_answer(RequestId id, base::Result<base::Bytes> answer) {
    pending_.erase(id);
    ++received_;
    if (answer && !owner_->take(owner_->bytes, answer->size())) {
        answer = error("EAGAIN", "too many unread answers: read or close some");
    }
    unread_ += answer ? answer->size() : 0;
    answers_.push_back(std::move(answer));
    watchers_.notify();
}

std::optional<base::Result<base::Bytes>> Conversation::take(std::size_t bytes) {
    is_awaited_ = answers_.empty() || (is_awaited_ && !answers_.front());
    if (answers_.empty()) {
        return std::nullopt;
    }
    base::Result<base::Bytes>& first = answers_.front();
    if (first && first->size() > bytes) {
        const auto end = first->begin() + static_cast<std::ptrdiff_t>(bytes);
        base::Bytes part(first->begin(), end);
        first->erase(first->begin(), end);
        unread_ -= bytes;
        owner_->bytes.used -= bytes;
        return part;
    }
    base::Result<base::Bytes> whole = std::move(first);
    const std::size_t size = whole ? whole->size() : 0;
    unread_ -= size;
    owner_->bytes.used -= size;
    answers_.pop_front();
    return whole;
}

std::shared_ptr<Conversation> Conversations::create(const std::string& service,
                                                    const std::shared_ptr<const Client>& client) {
    if (all_.size() >= most || !client->owner->take(client->owner->conversations)) {
        return nullptr;
    }
    const std::shared_ptr<Conversation> conversation(
        new Conversation(next_++, service, client_, client), [this](Conversation* gone) {
            all_.erase(gone->number());
            delete gone;
        });
    all_.emplace(conversation->number(), conversation);
    return conversation;
}

std::shared_ptr<Conversation> Conversations::find(std::string_view service, std::string_view number,
                                                  const Client& client) {
    const base::Result<std::uint64_t> value = base::parse_count(number);
    if (!value || number != std::to_string(*value)) {
        return nullptr;
    }
    const auto found = all_.find(*value);
    std::shared_ptr<Conversation> conversation =
        found != all_.end() ? found->second.lock() : nullptr;
    return conversation != nullptr && conversation->service() == service &&
                   client.is_same_user(conversation->opener())
               ? conversation
               : nullptr;
}

std::vector<std::string> Conversations::numbers(std::string_view service,
                                                const Client& client) const {
    std::vector<std::string> numbers;
    for (const auto& [number, weak] : all_) {
        const std::shared_ptr<Conversation> conversation = weak.lock();
        if (conversation != nullptr && conversation->service() == service &&
            client.is_same_user(conversation->opener())) {
            numbers.push_back(std::to_string(number));
        }
    }
    return numbers;
}

}  // namespace jetway::svc

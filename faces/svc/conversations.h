// Conversations: the numbered directories of an envelope service, which are created by opening its
// `clone` file. Each has its own settings, pending requests and unread answers. It belongs to the
// user who opened it (Client::is_same_user), and others can't find it. It exists until its last open
// file is closed (service_files.h).
//
// A conversation is private to its user on a Unix socket, and to its connection over TCP and TLS.
// Besides `onClose cancel`, its pool jobs are cancelled when `timeout` passes while it is open, or
// when it ends or the job times out during a waiting read of `data`.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "faces/svc/service_client.h"
#include "faces/svc/watchers.h"

namespace jetway::svc {

class Conversation {
public:
    static constexpr std::size_t most_requests = 1'024;     // pending, or with unread answers
    static constexpr std::size_t most_unread = 16U << 20U;  // bytes of answers

    Conversation(std::uint64_t number, std::string service, ServiceClient& client,
                 std::shared_ptr<const Client> opener)
        : number_(number),
          service_(std::move(service)),
          client_(client),
          opener_(std::move(opener)),
          owner_(opener_->owner) {}
    ~Conversation();
    Conversation(const Conversation&) = delete;
    Conversation& operator=(const Conversation&) = delete;

    std::uint64_t number() const { return number_; }
    const std::string& service() const { return service_; }
    const Client& opener() const { return *opener_; }
    // The destination of requests: `service`, or `service@machine`.
    std::string remote() const;

    // Changes settings: header k=v, replyTo ADDRESS, timeout 5s, machine NAME, onClose cancel.
    // If one line is invalid, none of them counts.
    base::Result<void> command(std::string_view lines);
    std::string settings() const;  // as the commands that set them
    std::string status() const;

    // Fails with EAGAIN if too much is pending or unread, or like ServiceClient.
    base::Result<void> request(base::Bytes data, const Client& writer, base::Instant now);
    // The next answer, or the rest of it. An answer can be an error.
    std::optional<base::Result<base::Bytes>> take(std::size_t bytes);
    // True if nothing is pending or unread.
    bool idle() const { return pending_.empty() && answers_.empty(); }
    // Notified of each answer that arrives.
    Watchers& watchers() { return watchers_; }

private:
    struct Settings {
        std::map<std::string, std::string> headers;
        std::string reply_to;
        std::string machine;
        base::Duration timeout = std::chrono::seconds(30);
        bool has_own_timeout = false;
        bool cancels_on_close = false;
    };
    static base::Result<void> apply(Settings& settings, std::string_view line);
    bool is_detached() const;
    void on_answer(RequestId id, base::Result<base::Bytes> answer);

    std::uint64_t number_;
    std::string service_;
    ServiceClient& client_;
    std::shared_ptr<const Client> opener_;
    std::shared_ptr<Owner> owner_;
    Settings settings_;
    std::set<RequestId> pending_;
    std::deque<base::Result<base::Bytes>> answers_;
    std::size_t unread_ = 0;  // bytes in `answers_`
    std::uint64_t sent_ = 0;
    std::uint64_t received_ = 0;
    bool is_awaited_ = false;  // a read has waited, and none has got data since
    bool is_closed_ = false;
    Watchers watchers_;
};

class Conversations {
public:
    static constexpr std::size_t most = 65'536;

    explicit Conversations(ServiceClient& client) : client_(client) {}

    // Creates a conversation, which ends with the last pointer to it. Null if there are too many, in
    // all or for this client's owner. All must end before this object.
    std::shared_ptr<Conversation> create(const std::string& service,
                                         const std::shared_ptr<const Client>& client);
    // Null if the client's user has no such conversation.
    std::shared_ptr<Conversation> find(std::string_view service, std::string_view number,
                                       const Client& client);
    // The numbers of the user's conversations with a service, in order.
    std::vector<std::string> numbers(std::string_view service, const Client& client) const;
    std::size_t size() const { return all_.size(); }

private:
    ServiceClient& client_;
    std::uint64_t next_ = 0;
    std::map<std::uint64_t, std::weak_ptr<Conversation>> all_;
};

}  // namespace jetway::svc

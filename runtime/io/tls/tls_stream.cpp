#include "runtime/io/tls/tls_stream.h"

#include <openssl/err.h>

#include <algorithm>
#include <cstring>

#include "base/ensure.h"
#include "runtime/io/loop/loop_state.h"
#include "runtime/io/tls/openssl.h"
#include "runtime/io/tls/tls_failure.h"

namespace jetway::io {
namespace {

constexpr auto last_words_time = std::chrono::seconds(2);
constexpr std::size_t record_bytes = std::size_t{16} << 10U;  // the largest TLS record (RFC 8446)
constexpr std::size_t window = std::size_t{256} << 10U;       // encrypted and not written yet
constexpr std::size_t most_unread = std::size_t{64} << 10U;   // of TLS's own answers
constexpr std::size_t kept_records_max = 4096;  // a larger buffer goes back to the loop

std::int64_t now_in_seconds() {
    return static_cast<std::int64_t>(wall_clock_ms() / 1000);
}

// Looking is much cheaper than clearing.
void clear_errors() {
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

}  // namespace

// The BIO between OpenSSL and a TlsStream: it reads from input_ and writes to records_.
struct TlsBio {
    static int read(BIO* bio, char* into, std::size_t size, std::size_t* got) {
        auto* self = static_cast<TlsStream*>(BIO_get_data(bio));
        BIO_clear_retry_flags(bio);
        *got = std::min(size, self->input_.size());
        if (*got == 0) {
            BIO_set_retry_read(bio);
            return 0;
        }
        std::memcpy(into, self->input_.data(), *got);
        self->input_ = self->input_.subspan(*got);
        return 1;
    }

    static int write(BIO* bio, const char* from, std::size_t size, std::size_t* written) {
        auto* self = static_cast<TlsStream*>(BIO_get_data(bio));
        base::append(*self->records_, {reinterpret_cast<const std::uint8_t*>(from), size});
        *written = size;
        return 1;
    }

    static long control(BIO*, int command, long, void*) {
        return command == BIO_CTRL_FLUSH ? 1 : 0;
    }

    static BIO* make(TlsStream* owner) {
        static BIO_METHOD* const method = [] {
            BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "stream");
            ensure(made != nullptr && BIO_meth_set_read_ex(made, &TlsBio::read) == 1 &&
                       BIO_meth_set_write_ex(made, &TlsBio::write) == 1 &&
                       BIO_meth_set_ctrl(made, &TlsBio::control) == 1,
                   "OpenSSL can make a BIO method");
            return made;
        }();
        BIO* bio = BIO_new(method);
        ensure(bio != nullptr, "OpenSSL can make a BIO");
        BIO_set_data(bio, owner);
        BIO_set_init(bio, 1);
        return bio;
    }
};

TlsStream::TlsStream(Loop& loop, std::unique_ptr<Stream> below,
                     std::shared_ptr<const TlsContext> context, Options options,
                     OnHandshake on_handshake)
    : loop_(loop),
      below_(std::move(below)),
      context_(std::move(context)),
      ssl_(SSL_new(context_->native())),
      on_handshake_(std::move(on_handshake)),
      alive_(std::make_shared<bool>(true)),
      resume_(loop, [this] { resume(); }),
      records_(std::make_shared<base::Bytes>()) {
    ensure(ssl_ != nullptr, "OpenSSL can make a connection");
    ensure(on_handshake_ != nullptr, "somebody waits for the handshake");
    BIO* bio = TlsBio::make(this);
    SSL_set_bio(ssl_, bio, bio);  // ssl_ owns the BIO now
    SSL_set_app_data(ssl_, this);
    set_expectations(options);
    below_->set_handler(this);
    if (!below_->is_open()) {
        doom({"ECONNRESET", "the connection is closed"});
        return;
    }
    below_->start_reading();
    if (options.side == Options::Side::client) {
        ERR_clear_error();
        SSL_do_handshake(ssl_);  // makes the first record, then needs the server's answer
        send_records();
    }
}

TlsStream::~TlsStream() {
    *alive_ = false;
    SSL_free(ssl_);
}

void TlsStream::set_expectations(const Options& options) {
    if (options.side == Options::Side::server) {
        SSL_set_accept_state(ssl_);
        const int mode = SSL_VERIFY_PEER | (options.required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0);
        SSL_set_verify(ssl_, options.asked || options.required ? mode : SSL_VERIFY_NONE,
                       &TlsStream::verify);
        return;
    }
    SSL_set_connect_state(ssl_);
    SSL_set_verify(ssl_, options.any_certificate ? SSL_VERIFY_NONE : SSL_VERIFY_PEER,
                   options.any_certificate ? nullptr : &TlsStream::verify);
    // Certificates and SNI have names without the final dot of DNS.
    const auto without_final_dot = [](const std::string& name) {
        return name.substr(0, name.size() - (name.size() > 1 && name.ends_with('.') ? 1 : 0));
    };
    expected_ =
        options.expected_may_be_address ? without_final_dot(options.expected) : options.expected;
    X509_VERIFY_PARAM* wanted = SSL_get0_param(ssl_);
    X509_VERIFY_PARAM_set_hostflags(
        wanted, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    const bool address = options.expected_may_be_address &&
                         X509_VERIFY_PARAM_set1_ip_asc(wanted, expected_.c_str()) == 1;
    if (!address) {
        ensure(options.any_name ||
                   X509_VERIFY_PARAM_set1_host(wanted, expected_.c_str(), expected_.size()) == 1,
               "a name can be expected");
        // Server name indication, RFC 6066, section 3.
        std::string name =
            options.server_name.empty() ? expected_ : without_final_dot(options.server_name);
        SSL_ctrl(ssl_, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data());
    }
    ERR_clear_error();
}

// OpenSSL calls this for every certificate of the chain. It keeps the first that is refused.
int TlsStream::verify(int fine, x509_store_ctx_st* store) {
    auto* ssl =
        static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
    auto* self = static_cast<TlsStream*>(SSL_get_app_data(ssl));
    fine = accept_confined(fine, store);
    if (fine != 1 && !self->refused_) {
        self->refused_ = std::make_unique<RefusedCertificate>();
        self->refused_->error = X509_STORE_CTX_get_error(store);
        self->refused_->depth = X509_STORE_CTX_get_error_depth(store);
        if (const X509* x509 = X509_STORE_CTX_get_current_cert(store)) {
            self->refused_->certificate = certificate_of(*x509);
        }
    }
    return fine;
}

std::string TlsStream::version() const {
    return SSL_get_version(ssl_);
}

// The dates were checked in the handshake, and a connection may outlive them.
bool TlsStream::is_trusted_by(const TlsContext& context) const {
    X509* peer = SSL_get0_peer_certificate(ssl_);
    if (&context == context_.get() || peer == nullptr) {
        return true;
    }
    const std::unique_ptr<X509_STORE_CTX, FreeWith<X509_STORE_CTX_free>> check(
        X509_STORE_CTX_new());
    ensure(check && X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context.native()), peer,
                                        SSL_get_peer_cert_chain(ssl_)) == 1,
           "OpenSSL can verify a certificate");
    X509_STORE_CTX_set_verify_cb(check.get(), accept_confined);
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME);
    const bool is_trusted = X509_verify_cert(check.get()) == 1;
    ERR_clear_error();
    return is_trusted;
}

base::Error TlsStream::failure(int status) {
    const unsigned long error = status == SSL_ERROR_SSL ? ERR_peek_error() : 0;
    if (context_->is_from_secret()) {
        if (const auto why = other_secret(refused_.get(), error, context_->secret_place())) {
            return *why;
        }
    }
    return refused_ ? refused_by_us(*refused_, expected_)
                    : tls_failure(error, context_->own(), now_in_seconds());
}

void TlsStream::handshake() {
    // A busy server finds the ClientHello of clients that have given up. It saves their key exchange.
    if (SSL_in_before(ssl_) == 1 && !input_.empty() && input_[0] == SSL3_RT_HANDSHAKE &&
        below_->tcp_statistics().has_peer_closed) {
        return on_closed({"EOF", {}});
    }
    ERR_clear_error();
    const int result = SSL_do_handshake(ssl_);
    if (result == 1) {
        established();
        return;
    }
    const int status = SSL_get_error(ssl_, result);
    if (status == SSL_ERROR_WANT_READ) {
        send_records();
        return;
    }
    refuse(failure(status));
}

void TlsStream::established() {
    if (const X509* peer = SSL_get0_peer_certificate(ssl_)) {
        peer_ = certificate_of(*peer);
    }
    send_records();
    hold_input();
    below_->stop_reading();
    const OnHandshake done = std::move(on_handshake_);
    on_handshake_ = nullptr;
    done({});  // may destroy this
}

// Ends a failed handshake. The peer still gets OpenSSL's alert.
void TlsStream::refuse(const base::Error& why) {
    const OnHandshake done = std::move(on_handshake_);
    on_handshake_ = nullptr;
    input_ = {};
    below_->end_with(take_records(), last_words_time);
    done(why);  // may destroy this
}

void TlsStream::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>&) {
    const auto alive = alive_;
    input_ = bytes;
    if (on_handshake_) {
        handshake();
    } else {
        review_buffers();
        decrypt();
    }
    if (*alive) {
        hold_input();
    }
}

// OpenSSL frees its two buffers after each use, which saves 34 KiB for an idle connection. A busy one
// keeps them.
void TlsStream::review_buffers() {
    constexpr std::uint32_t busy_reads_per_second = 200;
    ++reads_;
    if (loop_.now() >= reads_counted_until_) {
        const bool is_busy = std::exchange(reads_, 0) >= busy_reads_per_second &&
                             loop_.now() < reads_counted_until_ + std::chrono::seconds(1);
        SSL_ctrl(ssl_, is_busy ? SSL_CTRL_CLEAR_MODE : SSL_CTRL_MODE, SSL_MODE_RELEASE_BUFFERS,
                 nullptr);
        reads_counted_until_ = loop_.now() + std::chrono::seconds(1);
    }
}

// Copies the rest of the input, because it is valid only until the current call returns.
void TlsStream::hold_input() {
    if (!input_.empty()) {
        held_.assign(input_.begin(), input_.end());
        input_ = {};
        below_->stop_reading();
    }
}

void TlsStream::decrypt() {
    const auto alive = alive_;
    ReadBuffer& shared =
        below_->encrypted() ? loop_.state().decrypted_inner : loop_.state().decrypted;
    // A WebSocket below may have closed with the bytes that it gives us.
    for (bool is_first = true; reading_ && (is_first || is_open()); is_first = false) {
        const auto space = shared.space();
        std::size_t size = 0;
        int status = SSL_ERROR_NONE;
        clear_errors();
        while (size < space.size() && status == SSL_ERROR_NONE) {
            if (input_.empty() && SSL_has_pending(ssl_) == 0) {
                status = SSL_ERROR_WANT_READ;
                break;
            }
            std::size_t got = 0;
            const int result = SSL_read_ex(ssl_, space.data() + size, space.size() - size, &got);
            status = result == 1 ? SSL_ERROR_NONE : SSL_get_error(ssl_, result);
            size += got;
        }
        if (status == SSL_ERROR_ZERO_RETURN) {
            ended_ = {"EOF", peer_name() + " closed the connection"};
        } else if (status != SSL_ERROR_NONE && status != SSL_ERROR_WANT_READ) {
            ended_ = failure(status);
        }
        if (size > 0) {
            handler()->on_read(space.first(size), shared.owner());
            shared.shown(size);
            if (!*alive) {
                return;
            }
        }
        if (ended_) {
            input_ = {};
            if (reading_ && is_open()) {
                fail(*ended_);
            }
            return;
        }
        if (status == SSL_ERROR_WANT_READ) {
            send_records();  // TLS may have made an answer of its own
            if (is_first && size == 0) {
                on_partial_read();  // may destroy this
            }
            return;
        }
    }
}

void TlsStream::on_partial_read() {
    if (!on_handshake_ && reading_) {
        handler()->on_partial_read();
    }
}

void TlsStream::start_reading() {
    ensure(handler() != nullptr, "a stream that is read has a handler");
    if (reading_ || !is_open()) {
        return;
    }
    reading_ = true;
    if (!held_.empty() || ended_ || SSL_has_pending(ssl_) == 1) {
        resume_.set(loop_.now());
    } else {
        below_->start_reading();
    }
}

void TlsStream::stop_reading() {
    reading_ = false;
    below_->stop_reading();
}

// Reads on where it was stopped, or reports an error that could not be reported at once.
void TlsStream::resume() {
    if (doomed_) {
        fail(*doomed_);
        return;
    }
    if (!reading_ || !is_open()) {
        return;
    }
    if (ended_) {
        fail(*ended_);
        return;
    }
    const auto alive = alive_;
    const base::Bytes held = std::exchange(held_, {});
    input_ = held;
    decrypt();
    if (!*alive) {
        return;
    }
    hold_input();
    if (reading_ && is_open()) {
        below_->start_reading();
    }
}

void TlsStream::close() {
    writing_ = false;
    plain_.clear();
    left_ = 0;
    resume_.cancel();
    below_->close();
}

void TlsStream::reset(const base::Error& why) {
    below_->reset(why);
    close();
}

base::Bytes TlsStream::take_records() {
    return std::move(*std::exchange(records_, std::make_shared<base::Bytes>()));
}

void TlsStream::end_with(base::Bytes last_words, base::Duration at_most) {
    if (!is_open()) {
        return;
    }
    if (!on_handshake_) {
        encrypt(left_);
        if (!last_words.empty()) {
            seal(last_words);
        }
        ERR_clear_error();
        SSL_shutdown(ssl_);  // makes the close_notify
    }
    below_->end_with(take_records(), at_most);
    close();
}

void TlsStream::on_closed(const base::Error& why) {
    if (on_handshake_) {
        refuse(why.code == "EOF"
                   ? base::Error{"tls", "it closed the connection in the middle of the handshake",
                                 base::Cause::of(base::cause::hang_up)}
                   : why);
        return;
    }
    if (ended_) {
        return fail(*ended_);
    }
    fail(why.code == "EOF"
             ? tls_failure(ERR_PACK(ERR_LIB_SSL, 0, SSL_R_UNEXPECTED_EOF_WHILE_READING),
                           std::nullopt, now_in_seconds())
             : why);
}

// Keeps an error that occurred in a call by our owner, and reports it in the next turn.
void TlsStream::doom(base::Error why) {
    if (!doomed_) {
        doomed_ = std::move(why);
        resume_.set(loop_.now());
    }
}

void TlsStream::fail(const base::Error& why) {
    const base::Error reason = why;  // `why` may be a member of this
    if (on_handshake_) {
        refuse(reason);
        return;
    }
    ERR_clear_error();
    SSL_shutdown(ssl_);
    below_->end_with(take_records(), last_words_time);
    close();
    if (handler() != nullptr) {
        handler()->on_closed(reason);  // may destroy this
    }
}

// --- writing

void TlsStream::seal(base::ByteView plain) {
    if (doomed_) {
        return;
    }
    clear_errors();
    std::size_t written = 0;
    const int result = SSL_write_ex(ssl_, plain.data(), plain.size(), &written);
    if (result != 1) {
        doom(failure(SSL_get_error(ssl_, result)));
    }
}

// Small chunks are copied into a common record. A large chunk, and one that has a record to itself,
// is encrypted without a copy.
void TlsStream::encrypt(std::size_t at_most) {
    base::Bytes& record = loop_.state().record;
    record.clear();
    in_flight_ = 0;
    if (records_->empty() && left_ > kept_records_max / 2) {
        base::Bytes& spare = loop_.state().spare_records;
        if (spare.capacity() > records_->capacity()) {
            std::swap(*records_, spare);
        }
        const std::size_t bytes = std::min(left_, at_most);
        records_->reserve(bytes + bytes / 64 + 64);  // with the headers and tags
    }
    while (left_ > 0 && in_flight_ < at_most) {
        const base::ByteView rest = plain_[next_].view().subspan(offset_);
        if (rest.empty()) {
            ++next_;
            offset_ = 0;
            continue;
        }
        std::size_t taken = std::min(rest.size(), record_bytes - record.size());
        if (record.empty() && rest.size() >= record_bytes) {
            const std::size_t most =
                std::min(rest.size(), std::max(record_bytes, at_most - in_flight_));
            taken = most - most % record_bytes;
            seal(rest.first(taken));
        } else if (record.empty() && taken == left_) {
            seal(rest);
        } else {
            base::append(record, rest.first(taken));
            if (record.size() == record_bytes) {
                seal(record);
                record.clear();
            }
        }
        offset_ += taken;
        left_ -= taken;
        in_flight_ += taken;
    }
    if (!record.empty()) {
        seal(record);
    }
}

void TlsStream::send_records() {
    if (records_->empty() || !below_->is_open()) {
        return;
    }
    if (below_->busy()) {
        if (records_->size() > most_unread) {
            doom({"tls", "the peer makes TLS send many answers and doesn't read them"});
        }
        return;
    }
    sealed_.emplace_back().shared = {*records_, records_};
    below_->write(std::move(sealed_));
    sealed_.clear();
    if (records_.use_count() > 1) {
        records_ = std::make_shared<base::Bytes>();
        return;
    }
    records_->clear();
    if (records_->capacity() > kept_records_max) {
        std::swap(*records_, loop_.state().spare_records);
        base::Bytes().swap(*records_);
    }
}

void TlsStream::pump() {
    send_records();
    while (left_ > 0 && below_->is_open() && !below_->busy()) {
        encrypt(window);
        send_records();
    }
}

std::size_t TlsStream::write(std::vector<WriteChunk>&& chunks) {
    ensure(!busy(), "one write at a time");
    ensure(!on_handshake_, "nothing is written before the handshake is done");
    plain_.swap(chunks);
    chunks.clear();
    next_ = 0;
    offset_ = 0;
    left_ = 0;
    in_flight_ = 0;
    if (!is_open()) {
        plain_.clear();
        return 0;
    }
    for (const WriteChunk& chunk : plain_) {
        left_ += chunk.view().size();
    }
    const std::size_t total = left_;
    pump();
    if (left_ == 0 && (total == 0 || !below_->busy())) {
        plain_.clear();
        return total;
    }
    writing_ = true;
    return total - left_ - in_flight_;
}

void TlsStream::on_writable() {
    in_flight_ = 0;
    pump();
    if (writing_ && left_ == 0 && !below_->busy()) {
        writing_ = false;
        plain_.clear();
        if (handler() != nullptr) {
            handler()->on_writable();  // may destroy this
        }
    }
}

std::size_t TlsStream::unfinished_bytes() const {
    return is_open() && writing_ ? left_ + std::min(in_flight_, below_->unfinished_bytes()) : 0;
}

}  // namespace jetway::io

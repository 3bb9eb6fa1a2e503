// The TLS of jetway-relay: OpenSSL with its defaults, and no copy besides OpenSSL's own.
// The relays show a certificate, and verify none.
#pragma once

#include <err.h>
#include <openssl/ssl.h>
#include <poll.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <span>
#include <string>

#include "base/bytes.h"

namespace jetway::bench {

class RelayTls {
public:
    // Returns after the handshake on `fd`. A server names the PEM file with its certificate and key.
    RelayTls(int fd, const std::string& certificate) {
        const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_method()),
                                                                        SSL_CTX_free);
        const char* file = certificate.c_str();
        if (!certificate.empty() &&
            (SSL_CTX_use_certificate_file(context.get(), file, SSL_FILETYPE_PEM) != 1 ||
             SSL_CTX_use_PrivateKey_file(context.get(), file, SSL_FILETYPE_PEM) != 1)) {
            errx(1, "%s has no certificate with a key", file);
        }
        SSL_CTX_set_num_tickets(context.get(), 0);
        ssl_ = SSL_new(context.get());
        SSL_set_fd(ssl_, fd);
        certificate.empty() ? SSL_set_connect_state(ssl_) : SSL_set_accept_state(ssl_);
        shake_hands(fd);
        BIO* bio = BIO_new(method());
        BIO_set_data(bio, this);
        BIO_set_init(bio, 1);
        SSL_set_bio(ssl_, bio, bio);
        SSL_set_read_ahead(ssl_, 1);
    }
    ~RelayTls() { SSL_free(ssl_); }
    RelayTls(const RelayTls&) = delete;
    RelayTls& operator=(const RelayTls&) = delete;

    // Returns the part of `space` that it has filled. It must have room for 32 KiB more than `records`.
    base::ByteView decrypt(base::ByteView records, std::span<std::uint8_t> space) {
        input_ = records;
        std::size_t size = 0;
        std::size_t got = 0;
        while ((!input_.empty() || SSL_has_pending(ssl_) == 1) &&
               SSL_read_ex(ssl_, &space[size], space.size() - size, &got) == 1) {
            size += got;
        }
        return space.first(size);
    }

    // The records are valid until the next call.
    base::ByteView encrypt(base::ByteView first, base::ByteView second) {
        records_.clear();
        for (const base::ByteView plain : {first, second}) {
            std::size_t written = 0;
            if (!plain.empty() && SSL_write_ex(ssl_, plain.data(), plain.size(), &written) != 1) {
                errx(1, "TLS can't write");
            }
        }
        return records_;
    }

private:
    void shake_hands(int fd) {
        constexpr int timeout_ms = 10'000;
        for (int result = SSL_do_handshake(ssl_); result != 1; result = SSL_do_handshake(ssl_)) {
            pollfd readable{.fd = fd, .events = POLLIN, .revents = 0};
            if (SSL_get_error(ssl_, result) != SSL_ERROR_WANT_READ ||
                ::poll(&readable, 1, timeout_ms) != 1) {
                errx(1, "the TLS handshake has failed");
            }
        }
    }

    static int read(BIO* bio, char* into, std::size_t size, std::size_t* got) {
        base::ByteView& input = static_cast<RelayTls*>(BIO_get_data(bio))->input_;
        BIO_clear_retry_flags(bio);
        *got = std::min(size, input.size());
        if (*got == 0) {
            BIO_set_retry_read(bio);
            return 0;
        }
        std::memcpy(into, input.data(), *got);
        input = input.subspan(*got);
        return 1;
    }

    static int write(BIO* bio, const char* from, std::size_t size, std::size_t* written) {
        base::append(static_cast<RelayTls*>(BIO_get_data(bio))->records_,
                     base::as_bytes(std::string_view(from, size)));
        *written = size;
        return 1;
    }

    static const BIO_METHOD* method() {
        static const BIO_METHOD* const made = [] {
            BIO_METHOD* own = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "relay");
            BIO_meth_set_read_ex(own, read);
            BIO_meth_set_write_ex(own, write);
            BIO_meth_set_ctrl(own, [](BIO*, int command, long, void*) {
                return command == BIO_CTRL_FLUSH ? 1L : 0L;
            });
            return own;
        }();
        return made;
    }

    SSL* ssl_ = nullptr;
    base::ByteView input_;
    base::Bytes records_;
};

}  // namespace jetway::bench

// DirectDials: does the dials that the router wants for its direct links (router/direct/rendezvous.h).
// Each ends by itself within seconds, and the router limits their rate.
#pragma once

#include <list>
#include <memory>

#include "runtime/daemon/carriers.h"
#include "runtime/daemon/discovery/introduction.h"

namespace jetway::daemon {

class DirectDials {
public:
    explicit DirectDials(Carriers& carriers) : carriers_(carriers) {}

    void start(const router::DirectDial& dial, const std::shared_ptr<const io::TlsContext>& tls);

private:
    void observe(const router::DirectDial& dial, const transport::Target& observer,
                 const std::shared_ptr<const io::TlsContext>& tls);
    void on_dialled(const router::DirectDial& dial,
                    base::Result<std::unique_ptr<io::Stream>> stream);
    router::DirectPaths& paths() { return carriers_.router().direct_paths(carriers_.loop().now()); }

    Carriers& carriers_;
    std::list<std::unique_ptr<transport::Dialler>> dials_;
    std::list<std::unique_ptr<Introduction>> observations_;
};

}  // namespace jetway::daemon

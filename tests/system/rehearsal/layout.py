"""The rehearsal's machines.

    office, behind NAT   store (servers), app (calls)
    town, behind NAT     depot (servers), shop (calls), guest (comes and goes)
    cloud, behind NAT    rented (confined agents)
    public               hub (issuer), second (standby)
"""

SITES = {"hub": None, "second": None, "store": "office", "app": "office", "depot": "town", "shop": "town",
         "guest": "town", "rented": "cloud"}
PUBLIC, SERVERS, CALLERS = ["hub", "second"], ["store", "depot"], ["app", "shop"]
MEMBERS = [*PUBLIC, *SERVERS, *CALLERS]
# The other routers restart only early in a run, so that a leak has time to show.
RESTARTING = ["hub", "depot", "shop"]
SLOTS = 2  # Each HTTP server of the rented machine has this many.


def site_of(name: str) -> set[str]:
    """The machines that share this machine's connection to the Internet."""
    return {other for other, site in SITES.items() if other == name or (site and site == SITES[name])}

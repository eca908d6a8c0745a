//! Addresses and names, as Go's `net` reads them.

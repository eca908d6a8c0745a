//! Configuration files, as the YAML library of etcd reads them.

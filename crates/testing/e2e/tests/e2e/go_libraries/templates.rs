//! Templates, rendered by us and by Go's `text/template`.

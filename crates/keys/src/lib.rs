//! Key management: the providers that seal the data keys of objects.

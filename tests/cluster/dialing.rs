//! Workers only dial out.

//! `backup` and `restore` on one machine.

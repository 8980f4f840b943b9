"""The messages and services of the admin API. `make proto` generates the modules of this package."""

"""Reads the file and the variables as a start does, with a warning for each variable that is ignored."""
from .settings import Inputs, Settings
from .variables import warn_of_unknown_variables


def read_inputs() -> Inputs:
    inputs = Inputs()
    warn_of_unknown_variables(inputs.referenced)
    return inputs


def read_settings() -> Settings:
    return read_inputs().read_settings()

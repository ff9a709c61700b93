"""The modules of scripts/reference. Each render function returns the generated part of one page."""

"""Downloads other projects' programs into the user's cache, without root.

* `installer`: chooses a version and a source
* `cache`: moves a finished installation into place
* `source`: what the installer needs from a source of packages
* `conda`, `apt`, `debian`, `pip`, `releases`: the sources
* `downloads`: HTTP, for the sources without a package manager
* `relocation`: adapts unpacked Debian packages to their place
"""

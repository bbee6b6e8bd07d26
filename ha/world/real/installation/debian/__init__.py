"""Packages of Debian on any Linux, without apt, dpkg or gpg.

* `suite`: one release of Debian as a source of packages
* `mirror`: downloads, and verifies the chain from Debian's signature to each package
* `index`: the packages of a release, and their dependencies
* `archive`: unpacks a package
* `linking`: points executables to the libraries that came with them
"""

#!/usr/bin/env python3
"""Writes an SBOM of the program (CycloneDX, JSON), and the licences of all its crates.

    packaging/packages/crates.py TARGET,… SBOM LICENCES    for these targets, such as x86_64-unknown-linux-gnu

It needs the crates' sources, which cargo gets if they are missing. Nothing is compiled. SOURCE_DATE_EPOCH is the date of the SBOM.
"""

import datetime
import json
import os
import pathlib
import re
import subprocess
import sys
import uuid

LICENCE_FILES = re.compile(r"(licen[cs]e|copying|notice|unlicense|copyright)", re.IGNORECASE)


def linked(metadata):
    """Returns the packages that are linked into the program. Leaves out dev-dependencies, build dependencies and procedural macros."""
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    macros = {package["id"] for package in metadata["packages"] if any("proc-macro" in target["kind"] for target in package["targets"])}

    def is_linked(dep):
        return dep["pkg"] not in macros and any(kind["kind"] is None for kind in dep["dep_kinds"])

    found, left = {}, [metadata["resolve"]["root"]]
    while left:
        package = left.pop()
        if package not in found:
            found[package] = [dep["pkg"] for dep in nodes[package]["deps"] if is_linked(dep)]
            left += found[package]
    return found


def purl(package):
    return f"pkg:cargo/{package['name']}@{package['version']}"


def component(package, checksums, kind):
    about = {"type": kind, "bom-ref": purl(package), "name": package["name"], "version": package["version"], "purl": purl(package)}
    if package.get("description"):
        about["description"] = " ".join(package["description"].split())
    if package.get("license"):
        # Some crates write MIT/Apache-2.0, which SPDX doesn't know.
        about["licenses"] = [{"expression": " ".join(package["license"].replace("/", " OR ").split())}]
    if checksum := checksums.get((package["name"], package["version"])):
        about["hashes"] = [{"alg": "SHA-256", "content": checksum}]
    if package.get("repository"):
        about["externalReferences"] = [{"type": "vcs", "url": package["repository"]}]
    return about


def sbom(root, packages, links, checksums):
    at = datetime.datetime.fromtimestamp(int(os.environ["SOURCE_DATE_EPOCH"]), datetime.UTC)
    components = [component(package, checksums, "library") for package in packages.values() if package is not root]
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"timestamp": at.strftime("%Y-%m-%dT%H:%M:%SZ"), "component": component(root, checksums, "application")},
        "components": components,
        "dependencies": [
            {"ref": purl(package), "dependsOn": sorted({purl(packages[link]) for link in links[key]})} for key, package in packages.items()
        ],
    }
    # The serial number depends only on the content, so the SBOM is reproducible.
    document["serialNumber"] = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(document)).urn
    return json.dumps(document, indent=1) + "\n"


def licences(packages):
    """Lists each licence text once, below the names of the crates that use it."""
    texts = {}
    for package in packages:
        name = f"{package['name']} {package['version']} ({package.get('license') or 'see below'})"
        folder = pathlib.Path(package["manifest_path"]).parent
        # A crate that wraps a C library may have only the licence in the folder of that library.
        found = (sorted(path for path in folder.glob(depth) if path.is_file() and LICENCE_FILES.match(path.name)) for depth in ("*", "*/*"))
        files = next(filter(None, found), [])
        for text in [path.read_text(errors="replace").strip() for path in files] or [""]:
            texts.setdefault(text, []).append(name)
    without = texts.pop("", [])
    parts = ["Chrono-Flow contains the crates below. Each is used under its own licence."]
    if without:
        parts.append("\n".join(without) + "\n\nThese crates have no licence file. The licence of each is shown after its name.")
    parts += ["\n".join(names) + "\n\n" + text for text, names in sorted(texts.items(), key=lambda item: item[1])]
    return f"\n\n{'=' * 100}\n\n".join(parts) + "\n"


def main():
    targets, sbom_file, licences_file = sys.argv[1:]
    command = ["cargo", "metadata", "--locked", "--format-version=1", *(f"--filter-platform={target}" for target in targets.split(","))]
    metadata = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    links = linked(metadata)
    packages = {package["id"]: package for package in metadata["packages"] if package["id"] in links}
    packages = dict(sorted(packages.items(), key=lambda item: (item[1]["name"], item[1]["version"])))
    root = packages[metadata["resolve"]["root"]]
    lock = pathlib.Path("Cargo.lock").read_text()
    found = re.findall(r'name = "(.+)"\nversion = "(.+)"\nsource = ".+"\nchecksum = "(.+)"', lock)
    checksums = {(name, version): checksum for name, version, checksum in found}
    pathlib.Path(sbom_file).write_text(sbom(root, packages, links, checksums))
    pathlib.Path(licences_file).write_text(licences([package for package in packages.values() if package["source"]]))


if __name__ == "__main__":
    main()

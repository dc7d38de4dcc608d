"""Reads rota.yaml and the files that it includes, on the machine that runs Ansible."""

import base64
import glob
import os
import re

import yaml
from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase

DOCUMENTATION = """
name: rota_config_files
short_description: Read rota.yaml and the files that it includes
description:
  - In the result, C(files) has the content of each file in base64, by its path in /etc/rota.
  - C(folders) has the folders that the includes search, because rota needs them even if they are empty.
  - Includes that lead out of the folder of rota.yaml, or that have a variable, are left to the user.
options:
  _terms:
    description: The path of rota.yaml.
    required: true
"""

WILDCARD = re.compile(r"[*?[]")


class LookupModule(LookupBase):
    def run(self, terms, variables=None, **kwargs):
        main = self.find_file_in_search_path(variables, "files", terms[0])
        if not main:
            raise AnsibleError(f"{terms[0]} does not exist: set rota_config to the path of your rota.yaml")
        self.root = os.path.dirname(main)
        self.files = {}
        self.folders = set()
        self.add(main, "rota.yaml")
        return [{"files": self.files, "folders": sorted(self.folders)}]

    def add(self, path, name):
        content = self.read(path)
        self.files[name] = base64.b64encode(content).decode()
        for include in includes_of(path, content):
            pattern = os.path.normpath(os.path.join(os.path.dirname(name), include))
            is_outside = os.path.isabs(pattern) or pattern.startswith("../")
            if not is_outside and "${" not in pattern:
                self.add_matches(pattern)

    def add_matches(self, pattern):
        self.folders.add(os.path.dirname(WILDCARD.split(pattern)[0]))
        for path in glob.glob(os.path.join(glob.escape(self.root), pattern), recursive=True):
            name = os.path.relpath(path, self.root)
            # The role writes node.yaml itself.
            if name != "node.yaml" and name not in self.files and not os.path.isdir(path):
                self.add(path, name)

    def read(self, path):
        decrypted = self._loader.get_real_file(path)
        try:
            with open(decrypted, "rb") as file:
                return file.read()
        finally:
            self._loader.cleanup_tmp_file(decrypted)


def includes_of(path, content):
    """Returns the patterns of the key include.

    A syntax error ends the run, because the role would otherwise remove the included files from the nodes.
    """
    try:
        root = yaml.compose(content, Loader=yaml.SafeLoader)
    except yaml.MarkedYAMLError as error:
        # The whole error would quote the line, which may have a secret.
        failure = f"{path}:{error.problem_mark.line + 1}: {error.problem}"
    else:
        entries = root.value if isinstance(root, yaml.MappingNode) else []
        return [pattern for key, value in entries if key.value == "include" for pattern in scalars_of(value)]
    raise AnsibleError(failure)


def scalars_of(node):
    items = node.value if isinstance(node, yaml.SequenceNode) else [node]
    return [item.value for item in items if isinstance(item, yaml.ScalarNode) and item.value]

#!/usr/bin/python
"""Validates and installs the files of /etc/rota."""

import base64
import json
import os
import re
import shutil
import tempfile

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: rota_files
short_description: Validate and install rota's configuration and secrets
description:
  - In check mode, the module validates the files together, and compares them with the installed files.
  - Otherwise it installs the files, and removes its earlier configuration files that are no longer named.
  - It removes no secret, because a node may need a former secret until the role has verified the cluster.
  - It does not replace a secret of a member. It saves both versions in I(turn_folder) instead, so that the
    role can try the new version on one node at a time.
options:
  files: {description: The configuration files in base64 by their relative paths., type: dict, required: true}
  folders: {description: Folders that must exist., type: list, elements: str, required: true}
  secrets: {description: The secrets in base64 by their file names., type: dict, required: true}
  drains: {description: The instances of rota-drain@ to remember for the next run., type: list, elements: str, required: true}
  is_member: {description: The machine has a cluster's data., type: bool, required: true}
  turn_folder: {description: The folder for the secrets that wait for a restart., type: path, required: true}
"""

EXAMPLES = """
# See tasks/files.yml.
"""

RETURN = """
waiting_secrets: {description: The changed secrets that wait in turn_folder., type: list, returned: success}
former_secrets: {description: The installed secrets that are no longer named., type: list, returned: success}
manifest: {description: The content of .ansible.json after the former secrets are removed., type: dict, returned: success}
former_drains: {description: The instances of rota-drain@ that are no longer named., type: list, returned: success}
needs_restart: {description: The member needs a restart to read its node.yaml or a secret., type: bool, returned: success}
restart_keys: {description: The changed keys that need a restart., type: list, returned: check mode}
"""

CONFIG = "/etc/rota"
MAIN_FILE = f"{CONFIG}/rota.yaml"
UNITS = "/etc/systemd/system"
MANIFEST = ".ansible.json"  # lists what the role has installed; includes skip hidden files
SERVICE_START = "/run/systemd/units/invocation:rota.service"

# The files refer to each other and to /etc/rota, so they are valid only together and at that path. These mounts exist
# only for this command.
MOUNT = f'mount --bind "$1" {CONFIG} && mount --bind "$2" {UNITS}'
VALIDATE = f"{MOUNT} && rota validate --as {MAIN_FILE} {MAIN_FILE}"


class Installation:
    """The wanted files, and how they differ from the installed files."""

    def __init__(self, module):
        self.module = module
        self.files = decoded(module.params["files"])
        self.secrets = decoded(module.params["secrets"])
        for name in self.secrets:
            if name in self.files or not re.fullmatch(r"\w[\w.-]*", name):
                module.fail_json(msg=f"rota_secrets has {name}: want a file name that no configuration file has")

        self.manifest = {"files": sorted(self.files), "secrets": sorted(self.secrets), "drains": module.params["drains"]}
        self.last = json.loads(read(f"{CONFIG}/{MANIFEST}") or '{"files": [], "secrets": [], "drains": []}')
        wanted = {**self.files, **self.secrets}
        self.changed = [name for name, content in wanted.items() if read(f"{CONFIG}/{name}") != content]
        self.former_files = [name for name in self.last["files"] if name not in wanted]
        self.former_secrets = [name for name in self.last["secrets"] if name not in wanted]
        self.unpassed = [name for name in self.secrets if not os.path.exists(drop_in(UNITS, name))]

        self.is_running = module.params["is_member"] and module.run_command("systemctl is-active rota")[0] == 0
        replaced = [name for name in self.changed if name in self.secrets and read(f"{CONFIG}/{name}")]
        self.waiting = replaced if module.params["is_member"] else []

    def result(self):
        return {
            "changed": bool(self.changed or self.unpassed or self.last != self.manifest),
            "waiting_secrets": self.waiting,
            "former_secrets": self.former_secrets,
            "manifest": self.manifest,
            "former_drains": [name for name in self.last["drains"] if name not in self.manifest["drains"]],
            "needs_restart": bool(self.waiting) or (self.is_running and self.has_unread_files()),
        }

    def has_unread_files(self):
        """Also compares the times of the files, so that the need for a restart survives an interrupted run."""
        names = ["node.yaml", *self.secrets]
        if self.unpassed or any(name in self.changed for name in names):
            return True
        paths = [f"{CONFIG}/{name}" for name in names] + [drop_in(UNITS, name) for name in self.secrets]
        return any(os.stat(path).st_mtime > os.lstat(SERVICE_START).st_mtime for path in paths)

    def check_can_join(self):
        """rota refuses the file of a cluster if it works as a single node. For that, it must see the installed files."""
        command = ["rota", "validate", "--as", MAIN_FILE, "-"]
        code, _, errors = self.module.run_command(command, data="cluster: {election: raft}")
        if code != 0:
            self.module.fail_json(msg="This machine has a configuration, but belongs to no cluster.", stderr=errors)

    def check_owns_includes(self):
        """The repository may have only a stub of an included file, and the machine the only copy of the real file."""
        owned = ["rota.yaml", "node.yaml", *self.last["files"]]
        paths = [f"{CONFIG}/{name}" for name in self.changed if name in self.files and name not in owned]
        foreign = [path for path in paths if os.path.exists(path)]
        if foreign:
            self.module.fail_json(
                msg=f"The role has not installed {', '.join(foreign)}, and your repository has a different version. "
                "Copy the machine's version into your repository, or move it away to let the role install yours. "
                "To keep a different version on each machine, include the file by its absolute path."
            )

    def preview(self, folder):
        """Validates a copy with all changes in the folder, and returns how the copy differs from the installed files."""
        config = f"{folder}/rota"
        units = f"{folder}/system"
        copy_without_links(CONFIG, config)
        copy_without_links(UNITS, units)
        self.write_files(config, self.changed)
        for name in self.former_secrets:
            remove(f"{config}/{name}")
        for name in self.unpassed:
            write(drop_in(units, name), f"[Service]\nLoadCredential={name}:{CONFIG}/{name}\n".encode(), 0o644)

        self.validate(config, units)
        if not (self.changed or self.former_files or self.former_secrets):
            return {"restart_keys": []}

        compare = ["rota", "config", "diff", MAIN_FILE, f"{config}/rota.yaml"]
        code, text, errors = self.module.run_command(compare)
        if code != 0:
            return {"restart_keys": [], "diff": {"prepared": f"The installed files cannot be compared:\n{errors}"}}
        restart_keys = json.loads(self.run(*compare, "-o", "json")).get("restart", [])
        return {"restart_keys": restart_keys, "diff": {"prepared": text}}

    def validate(self, config, units):
        steps = [
            (MOUNT, "The role cannot validate the files, because root may not use `unshare --mount` and `mount --bind` here."),
            (VALIDATE, "The configuration is invalid, so it is installed nowhere."),
        ]
        for script, failure in steps:
            code, _, errors = self.module.run_command(["unshare", "--mount", "sh", "-c", script, "sh", config, units])
            if code != 0:
                self.module.fail_json(msg=failure, stderr=errors)

    def install(self):
        self.save_waiting_secrets()
        if "node.yaml" in self.changed:
            self.module.backup_local(f"{CONFIG}/node.yaml")  # a file written by hand may have more than rota_node
        self.write_files(CONFIG, [name for name in self.changed if name not in self.waiting])
        for name in self.secrets:
            os.chmod(f"{CONFIG}/{name}", 0o600)
        for name in self.unpassed:
            self.run("rota", "secret", "add", name)

        # The former secrets stay in the list, so that a later run removes them if this run fails.
        manifest = {**self.manifest, "secrets": self.manifest["secrets"] + self.former_secrets}
        if self.last != manifest:
            write(f"{CONFIG}/{MANIFEST}", json.dumps(manifest).encode(), 0o644)

    def save_waiting_secrets(self):
        folder = self.module.params["turn_folder"]
        shutil.rmtree(folder, ignore_errors=True)
        for name in self.waiting:
            write(f"{folder}/previous/{name}", read(f"{CONFIG}/{name}"), 0o600)
            write(f"{folder}/next/{name}", self.secrets[name], 0o600)

    def write_files(self, root, names):
        for folder in self.module.params["folders"]:
            os.makedirs(f"{root}/{folder}", exist_ok=True)
        for name in names:
            if name in self.secrets:
                write(f"{root}/{name}", self.secrets[name], 0o600)
            else:
                write(f"{root}/{name}", self.files[name], 0o644)
        for name in self.former_files:
            remove(f"{root}/{name}")

    def run(self, *command):
        return self.module.run_command(list(command), check_rc=True)[1]


def decoded(files):
    return {name: base64.b64decode(content) for name, content in files.items()}


def drop_in(units, secret):
    return f"{units}/rota.service.d/secret-{secret}.conf"


def copy_without_links(source, target):
    """Copies what symbolic links lead to, so that no change of the copy reaches the original.

    Unlike `cp -aL`, it skips dangling links and masked units.
    """
    if os.path.isdir(source):
        os.mkdir(target)
        for name in os.listdir(source):
            copy_without_links(f"{source}/{name}", f"{target}/{name}")
    elif os.path.isfile(source):
        shutil.copyfile(source, target)
    else:
        return
    original = os.stat(source)
    os.chown(target, original.st_uid, original.st_gid)
    shutil.copystat(source, target)


def read(path):
    if not os.path.exists(path):
        return None
    with open(path, "rb") as file:
        return file.read()


def write(path, content, mode):
    """Replaces a file in one step. An existing file keeps its owner and its mode."""
    folder = os.path.dirname(path)
    os.makedirs(folder, exist_ok=True)
    with tempfile.NamedTemporaryFile(dir=folder, prefix=".", delete=False) as file:
        if os.path.exists(path):
            old = os.stat(path)
            os.fchown(file.fileno(), old.st_uid, old.st_gid)
            mode = old.st_mode
        os.fchmod(file.fileno(), mode)
        file.write(content)
    os.replace(file.name, path)


def remove(path):
    if os.path.lexists(path):
        os.remove(path)


def main():
    module = AnsibleModule(
        argument_spec={
            # Ansible hides every occurrence of these values in the output. In base64, they match no ordinary text.
            "files": {"type": "dict", "required": True, "no_log": True},
            "secrets": {"type": "dict", "required": True, "no_log": True},
            "folders": {"type": "list", "elements": "str", "required": True},
            "drains": {"type": "list", "elements": "str", "required": True},
            "is_member": {"type": "bool", "required": True},
            "turn_folder": {"type": "path", "required": True},
        },
        supports_check_mode=True,
    )
    os.umask(0o022)  # rota's user must be able to enter new folders
    installation = Installation(module)
    result = installation.result()
    if module.check_mode:
        if not module.params["is_member"]:
            installation.check_can_join()
        installation.check_owns_includes()
        # The copy has secrets. Ansible does not always delete what root has written to module.tmpdir.
        with tempfile.TemporaryDirectory(dir="/run", prefix="rota-trial-") as folder:
            result.update(installation.preview(folder))
    else:
        installation.install()
    module.exit_json(**result)


if __name__ == "__main__":
    main()

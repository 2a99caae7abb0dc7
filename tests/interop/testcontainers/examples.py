"""Runs the examples of the manual as they stand in its pages.

A section of a page is followed like a recipe. A code block whose first line is a comment with a file name is appended
to that file. The lines of an `sh` block are run as commands.
"""

import os
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import installation
import yaml
from callers import Test, run_suite
from container import IMAGE_NAME, Container, Image
from docker_api import check_image_name
from installation import Failure
from pages import DOCS, Block, code_blocks
from replays import Check, Replay, S3Client, expect, has_buckets, http, image_health_check

GUIDE = DOCS / "test/test-suites.md"
FAULTS = DOCS / "test/faults.md"
FILE_NAME_COMMENT = re.compile(r"(?:#|//|<!--) ([\w./-]+\.\w+)")


def only_block(blocks: list[Block], language: str) -> str:
    texts = [block.text for block in blocks if block.language == language]
    if len(texts) != 1:
        raise Failure(f"expected one {language} example, found {len(texts)}")
    return texts[0]


def append(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(text)


def prepare_recipe(blocks: list[Block], work: Path) -> tuple[list[str], dict[str, str]]:
    """Follows a recipe up to its last command, which runs the tests. Returns that command and its variables."""
    variables = {"PATH": os.environ["PATH"]}
    last_command = shlex.split(blocks[-1].text)
    for block in blocks[:-1]:
        if block.language != "sh":
            append(work / FILE_NAME_COMMENT.match(block.text)[1], block.text)
            continue
        for line in block.text.splitlines():
            match shlex.split(line):
                case ["pip", "install", *packages]:
                    variables["PATH"] = f"{installation.python_packages(packages)}:{variables['PATH']}"
                case ["npm", "install", *arguments]:
                    (work / "node_modules").symlink_to(installation.node_packages(arguments))
                case command:
                    installation.run(command, work, os.environ | variables)
    if last_command[0] == "mvn":
        # Java ignores HOME, so the tests would otherwise read the user's .testcontainers.properties.
        last_command += ["--batch-mode", "--offline", installation.maven_project(work), f"-DargLine=-Duser.home={work}"]
    return last_command, variables


def guide_recipe(heading: str, addition: str | None = None) -> Callable[[Path], Test]:
    """Follows a section of the guide. The steps of the section `addition` come before its last command."""

    def prepare(work: Path) -> Test:
        *steps, last = code_blocks(GUIDE, heading)
        steps += code_blocks(GUIDE, addition) if addition else []
        command, variables = prepare_recipe([*steps, last], work)
        return lambda image: run_suite(image, work, command, variables)

    return prepare


def faults_example(heading: str, language: str, file_name: str) -> Callable[[Path], Test]:
    """An example of docs/test/faults.md. It replaces the test in the guide's recipe for the same language."""

    def prepare(work: Path) -> Test:
        append(work / file_name, only_block(code_blocks(FAULTS), language))
        recipe = [block for block in code_blocks(GUIDE, heading) if block.language != language]
        command, variables = prepare_recipe(recipe, work)

        def test(image: Image) -> None:
            with Container(image, ports=[9000]) as container:
                http("/health")(container)
                run_suite(image, work, command, variables | {"AWS_ENDPOINT_URL": container.url(9000)})

        return test

    return prepare


def faults_file(language: str) -> Callable[[Path], Test]:
    """Starts a server with a rules file of docs/test/faults.md, and then replaces the rules with the page's `curl` call."""

    def prepare(work: Path) -> Test:
        blocks = code_blocks(FAULTS)
        rules, file = only_block(blocks, language), work / f"faults.{language}"
        append(file, rules)
        [replace_rules] = [block.text for block in blocks if block.text.startswith("curl ")]

        def test(image: Image) -> None:
            command = ["dev", "--in-memory", "--faults", f"/{file.name}"]
            with Container(image, command, ports=[9000], mounts=[f"{file}:/{file.name}"]) as container:
                http("/health")(container)
                expect(actions_in_force(container), actions_in(rules), f"rules from {file.name}")
                container.execute(["sh", "-c", replace_rules])
                expect(actions_in_force(container), actions_in(replace_rules), "rules after the call")

        return test

    return prepare


def actions_in(rules: str) -> list[str]:
    """Returns the actions of fault rules that are written in TOML, YAML or JSON."""
    return re.findall(r"action\W+([\w-]+)", rules)


def actions_in_force(container: Container) -> list[str]:
    response = container.execute(["curl", "-u", "cairnadmin:cairnadmin", "http://localhost:9000/_cairn/faults"])
    return actions_in(response.stdout.decode())


def service_replay(service: dict[str, Any], environment: dict[str, str]) -> Test:
    """Starts a service of Compose or GitHub Actions. Both wait for the health check that the image defines."""
    check_image_name(service["image"])
    return Replay(
        command=service.get("command", ""),
        environment=environment,
        ports=tuple(int(mapping.rpartition(":")[2]) for mapping in service["ports"]),
        waits=[image_health_check],
        keys=(environment["CAIRN_ROOT_ACCESS_KEY"], environment["CAIRN_ROOT_SECRET_KEY"]),
        checks=[has_buckets(*environment["DEFAULT_BUCKETS"].split(","))],
    ).run


def prepare_compose(work: Path) -> Test:
    service = yaml.safe_load(only_block(code_blocks(GUIDE, "Docker Compose"), "yaml"))["services"]["s3"]
    return service_replay(service, service["environment"])


def prepare_github_actions(work: Path) -> Test:
    job = yaml.safe_load(only_block(code_blocks(GUIDE, "GitHub Actions"), "yaml"))["jobs"]["test"]
    # A workflow can use only an image in a registry, so the example has a placeholder for its name.
    service = job["services"]["s3"] | {"image": IMAGE_NAME}
    return service_replay(service, service["env"])


def prepare_reset(work: Path) -> Test:
    """Runs each command of the section on resets inside a container, and checks that it removes a bucket."""
    lines = only_block(code_blocks(GUIDE, "Reset between tests"), "sh").splitlines()

    def reset_with(line: str) -> Check:
        def check(container: Container, s3: S3Client) -> None:
            s3.create_bucket(Bucket="left-over")
            done = container.execute(shlex.split(line.removeprefix("docker exec cairn ")))
            expect(done.returncode, 0, f"exit code of `{line}`, which printed {done.stderr!r}")
            has_buckets()(container, s3)

        return check

    keys = ("cairnadmin", "cairnadmin")
    return Replay(waits=[http("/health")], keys=keys, checks=[reset_with(line) for line in lines]).run


EXAMPLES = {
    "guide-django": guide_recipe("Django", "Django with Testcontainers"),
    "guide-pytest": guide_recipe("pytest"),
    "guide-java-minio": guide_recipe("Java"),
    "guide-node-minio": guide_recipe("Node"),
    "guide-compose": prepare_compose,
    "guide-github-actions": prepare_github_actions,
    "guide-reset": prepare_reset,
    "faults-toml": faults_file("toml"),
    "faults-yaml": faults_file("yaml"),
    "faults-pytest": faults_example("pytest", "python", "test_faults.py"),
    "faults-junit": faults_example("Java", "java", "src/test/java/FaultsTest.java"),
}

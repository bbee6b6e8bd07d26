name: ha
description: Break a replicated system, check what its clients get, and publish the report.

inputs:
  file:
    description: A system, topology, experiment or scenario, by its path or its name in the catalogue.
    required: true
  options:
    description: Options of `ha run`. Quotes group words, and nothing is expanded.
    default: ""
  install:
    description: Further programs for `ha install`, such as `helm` or `kubernetes=1.33`.
    default: ""
  artifact:
    description: The name of the artifact. By default, the file's name with a random suffix.
    default: ""

outputs:
  exit-code:
    description: 0 passed, 1 failed, 2 bad input, 3 inconclusive.
    value: ${{ steps.run.outputs.exit-code }}
  directory:
    description: The run directory.
    value: ${{ steps.run.outputs.directory }}

runs:
  using: composite
  steps:
    - id: python
      uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: "3.11"
        update-environment: false # the job keeps its Python

    - name: Install ha
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
      run: |
        "$GITHUB_ACTION_PATH/.ci/pinned-environment" "$PYTHON" "$RUNNER_TEMP/ha-environment"

    # Only on a machine that is discarded after the job. A container cannot change the setting.
    - name: Allow user namespaces
      if: runner.environment == 'github-hosted' && runner.os == 'Linux' && !job.container.id
      shell: bash
      run: sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0

    - name: Run the file
      id: run
      shell: bash
      env: # in the text of a script, an input would be code
        INPUT_FILE: ${{ inputs.file }}
        INPUT_OPTIONS: ${{ inputs.options }}
        INPUT_INSTALL: ${{ inputs.install }}
      run: exec "$RUNNER_TEMP/ha-environment/bin/python" "$GITHUB_ACTION_PATH/.github/action.py"

    - name: Upload the report
      if: always() && steps.run.outputs.artifact-path
      uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
      with:
        name: ${{ inputs.artifact || steps.run.outputs.artifact-name }}
        path: ${{ steps.run.outputs.artifact-path }}

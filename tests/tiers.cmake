# Divides the tests into the first tier, which tools/test runs, and the rest, which tools/test --rest runs. CI runs both.
# A test belongs to the first tier unless this file names it. Name those that take more than a few seconds (tools/test-times).

# rest_of_<folder> lists GoogleTest patterns for a folder of tests/. With "*", the first tier does not even compile it.
set(rest_of_live "SameTraining.*")

# These regular expressions match the scripts tests/tools/<name>_test.py of the rest.
set(rest_of_scripts "capture_.*")

// Uploads the user's files to the server, in chunks that stay below the server's request size limit.

const UPLOAD_PIECE_BYTES = 45_000;
const MAX_FILE_BYTES = 64 * 2 ** 20;
const storedName = (name) => name.replace(/[^\p{L}\p{M}\p{N}_.-]|^[.-]/gu, "_");

// Returns a unique, sanitized file name for each of `files`. Files with the same stem, such as a scenario and its log,
// keep a common stem.
function storedNames(files) {
  const [stems, names] = [new Map(), new Set()];
  for (const { name } of files) {
    const dot = name.search(/(\.capture)?\.[^.]*$|$/);
    const [stem, ending] = [name.slice(0, dot), storedName(`_${name.slice(dot)}`).slice(1)];
    const isTaken = (stored) => names.has(stored + ending) || (stems.get(stored) ?? stem) !== stem;
    let stored = storedName(stem);
    for (let copy = 2; isTaken(stored); copy++) stored = `${copy}_${storedName(stem)}`;
    stems.set(stored, stem);
    names.add(stored + ending);
  }
  return [...names];
}

// Uploads `files`. Returns the upload ID followed by the stored file names, separated by spaces. This string is saved
// in the URL.
async function uploadFiles(files) {
  const id = crypto.randomUUID().replaceAll("-", "");
  const names = storedNames(files);
  for (const [index, file] of files.entries()) {
    if (file.size === 0 || file.size > MAX_FILE_BYTES) throw new Error(`${file.name} must have 1 byte to 64 MiB.`);
    const bytes = new Uint8Array(await file.arrayBuffer());
    for (let start = 0; start < bytes.length; start += UPLOAD_PIECE_BYTES) {
      const data = btoa(String.fromCharCode(...bytes.subarray(start, start + UPLOAD_PIECE_BYTES)));
      await post({ do: "upload", id, name: names[index], data });
    }
  }
  return [id, ...names].join(" ");
}

const uploadId = (upload) => upload.split(" ")[0];
const uploadNames = (upload) => upload.split(" ").slice(1).join(", ");

// Checks that `files` are a captured scenario and its .capture.gz file. Returns both, with the scenario rewritten to
// refer to the .capture.gz file by its uploaded name, without a folder.
async function captureFiles(files) {
  const scenarios = files.filter((file) => file.name.endsWith(".json"));
  const records = files.filter((file) => file.name.endsWith(".capture.gz"));
  if (scenarios.length !== 1 || records.length !== 1 || files.length !== 2)
    throw new Error("Choose the two files that stepcast capture wrote, such as run.json and run.capture.gz.");
  const scenario = await scenarios[0].text().then(JSON.parse).catch(() => null);
  if (!scenario?.capture?.file) throw new Error(`${scenarios[0].name} is not the scenario of a captured step.`);
  scenario.capture.file = storedName(records[0].name);
  return [new File([JSON.stringify(scenario, null, 2)], scenarios[0].name), records[0]];
}

// Makes `button` open the file input that follows it, and passes the chosen files to `take`. Errors from `take` are
// shown in the element `hint`.
function onFilesChosen(button, hint, take) {
  const input = button.nextElementSibling;
  button.onclick = () => input.click();
  input.onchange = async () => {
    const files = [...input.files];
    if (files.length === 0) return;
    hint.textContent = "Uploading";
    try {
      await take(files);
      input.form.dispatchEvent(new Event("input"));
    } catch (error) {
      hint.replaceChildren(element("b", { className: "bad" }, `Not uploaded. ${error.message}`));
    }
    input.value = "";
  };
}

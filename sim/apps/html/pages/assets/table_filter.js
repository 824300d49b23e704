"use strict";
const box = document.getElementById("filter"), field = box.querySelector("input");
const body = box.nextElementSibling.querySelector("tbody"), pattern = body.rows[0], most = body.rows.length;
const columns = [...box.querySelectorAll("pre")].map((column) => {
  const [cells, ...words] = column.textContent.split("\n");
  return cells.split(";").map((cell) => cell.split(",").map((number) => words[parseInt(number, 36)]));
});
const rows = columns[0].map((_, row) => columns.map((cells) => cells[row]));
const words = new Set(columns.flat(2));

function show() {
  let found = rows;
  for (const term of field.value.split(",").map((text) => text.trim()).filter(Boolean)) {
    const wanted = new Set(words.has(term) ? [term] : [...words].filter((word) => word.includes(term)));
    found = found.filter((row) => row.some((cell) => cell.some((word) => wanted.has(word))));
  }
  body.replaceChildren(...found.slice(0, most).map((row) => {
    const line = pattern.cloneNode(true);
    row.forEach((cell, column) => { line.cells[column].textContent = cell.join(", "); });
    return line;
  }));
  box.querySelector("output").textContent =
    `${found.length} of ${rows.length}` + (found.length > most ? `, the first ${most} are shown` : "");
}

function follow() {
  field.value = new URLSearchParams(location.hash.slice(1)).get("filter") ?? "";
  if (field.value) box.closest("details")?.setAttribute("open", "");
  show();
}

field.addEventListener("input", () => {
  history.replaceState(null, "", "#" + new URLSearchParams({ filter: field.value }));
  show();
});
addEventListener("hashchange", follow);
box.querySelector("label").hidden = false;
follow();

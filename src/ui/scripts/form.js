// The form of a job. Renews its preview while the user types, adds and removes rows, and keeps the input after a reload.
import { load, morph, tell, unsaved } from './live.js'

const PAUSE_MS = 150
// Other fields renew the preview when the user leaves them.
const WHILE_TYPING = ['name', 'schedule', 'time_zone', 'business_days', 'command', 'yaml']
const DRAFT = `draft:${location.pathname}${location.search}`

// A switch of the view replaces the form.
const current = () => document.querySelector('[data-job-form]')
const on = (type, handle) => addEventListener(type, event => current()?.contains(event.target) && handle(event), true)
// Includes the revision at which the edit began, so that a restored draft does not overwrite the changes of others.
const input = () => ({ action: current().getAttribute('action'), fields: [...new FormData(current())] })

// The form that the server shows for this input. It saves nothing. `live.js` reports if the server is unreachable.
async function shown({ action, fields }) {
  const view = new URL(action, location.href).searchParams.get('view')
  const answer = await load(action, { method: 'POST', body: new URLSearchParams([...fields, ['show', view]]) })
  return answer?.ok ? answer.page.querySelector('[data-job-form]') : null
}

// ---- the preview

let timer, last = 0, filledShell
function cancelPreview() {
  last++
  clearTimeout(timer)
}

function previewSoon() {
  cancelPreview()
  const asked = last
  timer = setTimeout(async () => {
    const fresh = await shown(input())
    if (asked !== last) return
    // The server fills in the program of a `#!` line.
    const [shell, filled] = [current(), fresh].map(form => form?.elements.shell)
    if (shell && filled && !shell.value) shell.value = filledShell = filled.value
    for (const part of fresh?.querySelectorAll('[data-preview]') ?? []) {
      const old = current().querySelector(`[data-preview="${part.dataset.preview}"]`)
      if (old) morph(old, part)
    }
  }, PAUSE_MS)
}

on('input', ({ target }) => {
  // A shell that came from the `#!` line follows that line.
  const { shell } = current().elements
  if (target.name === 'command' && shell && shell.value === filledShell) shell.value = ''
  keepDraft()
  if (target.name === 'yaml') target.rows = target.value.split('\n').length + 2
  // The line under an error stays until the next answer arrives.
  if (target.name === 'schedule') for (const mark of target.parentElement.querySelectorAll('mark')) mark.replaceWith(mark.textContent)
  if (WHILE_TYPING.includes(target.name)) previewSoon()
  else cancelPreview()
})
on('change', previewSoon)
on('submit', cancelPreview)
// The browser can't point at a half-typed date in a folded section.
on('invalid', ({ target }) => target.closest('details')?.setAttribute('open', ''))

// ---- rows, and the links of errors

function addRow(button) {
  const before = button.previousElementSibling
  const row = before.cloneNode(true)
  const next = text => text.replace(/\[(\d+)]/, (_, number) => `[${Number(number) + 1}]`)
  for (const field of row.querySelectorAll('input, select, textarea')) {
    Object.assign(field, { name: next(field.name), value: '', rows: 1 })
    field.removeAttribute('aria-invalid')
  }
  row.lastElementChild.value = next(row.lastElementChild.value)
  before.after(row)
  row.firstElementChild.focus()
}

function removeRow(button) {
  const row = button.parentElement
  const add = row.parentElement.lastElementChild
  if (row.parentElement.querySelectorAll('.row').length === 1) addRow(add)
  row.remove()
  add.focus()
  add.dispatchEvent(new Event('input', { bubbles: true }))
  previewSoon()
}

function selectLine(link) {
  const { yaml } = current().elements
  const lines = yaml.value.split('\n').slice(0, link.dataset.line)
  const end = lines.join('\n').length
  yaml.setSelectionRange(end - lines.at(-1).length, end)
  yaml.focus()
}

on('click', event => {
  const pressed = event.target.closest('[name=add_row], [name=remove_row], [data-line]')
  if (event.target.closest('a.cancel')) forgetDraft()
  if (!pressed) return
  event.preventDefault()
  // The second click of a double click would hit the next row.
  if (event.detail < 2) ({ add_row: addRow, remove_row: removeRow }[pressed.name] ?? selectLine)(pressed)
})

// ---- the draft

const keepDraft = () => sessionStorage.setItem(DRAFT, JSON.stringify(input()))
const forgetDraft = () => sessionStorage.removeItem(DRAFT)
on('saved', forgetDraft)

async function restoreDraft() {
  const saved = JSON.parse(sessionStorage.getItem(DRAFT))
  const fresh = saved && await shown(saved)
  // Input that is newer than the draft stays.
  if (!fresh || last > 0) return
  current().replaceWith(fresh)
  unsaved.add(fresh)
  tell('restored', 'Your earlier input is restored. “Cancel” discards it.', 'staged')
}

if (current() && !current().querySelector('[role=alert]')) restoreDraft()

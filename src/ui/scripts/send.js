// Sends forms without leaving the page. So the input is not lost if the server is down or refuses it.
import { preview } from './form.js'
import { away, morph, parse, refresh, tell } from './live.js'

let isSending = false, isReplaced = false
addEventListener('submit', async event => {
  const form = event.target
  if (event.defaultPrevented || form.getAttribute('method') !== 'post' || form.hasAttribute('data-plain')) return
  event.preventDefault()
  if (isSending) return
  isSending = true
  try {
    const body = new URLSearchParams(new FormData(form, event.submitter))
    const answer = await fetch(event.submitter?.getAttribute('formaction') ?? form.getAttribute('action'), { method: 'POST', body })
    away(false)
    tell('refused')
    if (answer.redirected) {
      forget()
      if (isReplaced || answer.url !== location.href) return location.assign(answer.url)
      const main = document.querySelector('main')
      form.closest('details.menu')?.removeAttribute('open')
      for (const tick of form.querySelectorAll('input:checked')) tick.checked = false
      // `output.js` decides which lines are shown.
      if (!main.querySelector('.sheets')) morph(main, (await parse(answer)).querySelector('main'))
      return await refresh()
    }
    const fresh = await parse(answer)
    const again = fresh.querySelector('form.edit')
    if (form.matches('.edit') && again) {
      morph(form, again)
      preview(form)
      form.querySelector('[role=alert]')?.scrollIntoView({ block: 'center' })
    } else if (answer.ok) {
      // Asks for confirmation first.
      isReplaced = true
      morph(document.querySelector('main'), fresh.querySelector('main'))
    } else {
      tell('refused', fresh.querySelector('main p')?.textContent ?? `The server refuses this (${answer.status}).`, 'failed')
      scrollTo(0, 0)
    }
  } catch {
    away(true)
  } finally {
    isSending = false
  }
})

// ---- keeping the input of a job's form after a reload

const draft = `draft:${location.pathname}`
const edit = document.querySelector('form.edit')
// Also keeps the revision at which the edit began, so that changes by others are not overwritten.
const fields = () => [...edit.elements].filter(field => field.name)
const forget = () => sessionStorage.removeItem(draft)

if (edit) {
  const saved = JSON.parse(sessionStorage.getItem(draft) ?? 'null')
  if (saved && !edit.querySelector('[role=alert]')) {
    for (const field of fields()) if (field.name in saved) field.value = saved[field.name]
    tell('restored', 'Your earlier input is restored. “Cancel” discards it.', 'staged')
  }
  edit.addEventListener('input', () => sessionStorage.setItem(draft, JSON.stringify(Object.fromEntries(fields().map(field => [field.name, field.value])))))
  edit.querySelector('a.cancel')?.addEventListener('click', forget)
}

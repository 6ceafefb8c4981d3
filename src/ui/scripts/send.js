// Sends forms without leaving the page, so that the input is not lost if the server is down or refuses it. Sends each form once, and
// only if the user asks for it.
import { adopt, load, morph, refresh, tell, unsaved } from './live.js'

const isChange = form => form?.getAttribute('method') === 'post'

// The browser also reports Enter in a field as a click on the button, with a count of 0.
addEventListener('click', event => {
  if (!isChange(event.target.closest('button')?.form)) return
  // The second click of a double click may hit another button, which has appeared at the same place.
  const isRepeated = event.detail > 1
  // In some browsers, the Enter that chooses from a list also sends the form.
  const isChoice = event.detail === 0 && document.activeElement.matches('select')
  if (isRepeated || isChoice) event.preventDefault()
})

// Forms that wait for their response, or for the next page.
let busy = new WeakSet()
addEventListener('pageshow', event => {
  if (!event.persisted) return
  busy = new WeakSet()
  for (const button of document.querySelectorAll('button[aria-busy]')) button.removeAttribute('aria-busy')
})

addEventListener('submit', async event => {
  const { target: form, submitter } = event
  if (event.defaultPrevented || !isChange(form) || submitter?.formMethod === 'dialog') return
  if (busy.has(form)) return event.preventDefault()
  busy.add(form)
  if (form.hasAttribute('data-plain') || submitter?.hasAttribute('data-plain')) return
  event.preventDefault()
  submitter?.setAttribute('aria-busy', 'true')
  const answer = await load(form.getAttribute('action'), { method: 'POST', body: new URLSearchParams(new FormData(form, submitter)) })
  if (answer?.redirected) {
    form.dispatchEvent(new Event('saved'))
    if (!answer.ok || answer.url !== location.href.split('#')[0]) return location.assign(answer.url)
  }
  busy.delete(form)
  submitter?.removeAttribute('aria-busy')
  // Another Enter must not send the form again.
  if (form.contains(document.activeElement)) document.activeElement.blur()
  const refusal = refusalOf(answer)
  tell('refused')
  if (refusal) point(tell('refused', refusal, 'failed'))
  else show(form, answer)
  refresh()
})

// The error, unless the response is a page that shows it beside the form.
function refusalOf(answer) {
  if (!answer) return 'The server has not answered, so it may not have made the change. Your input is still here.'
  if (!answer.page.querySelector('main#main')) return `The server refuses this (${answer.status}). Your input is still here.`
  return answer.page.querySelector('p[data-refusal], [data-refusal] p')
}

// Shows the response in place of this page: the result, an error, or a question.
function show(form, { page, ok, redirected }) {
  const [main, fresh] = [document.querySelector('main'), page.querySelector('main')]
  adopt(page)
  if (ok) {
    form.reset()
    form.closest('details.menu')?.removeAttribute('open')
  }
  // `output.js` decides which lines are shown.
  if (redirected && main.querySelector('.sheets')) return
  // A key that is shown only once stays until the user leaves the page, or creates another one.
  const keys = fresh.querySelector('[data-once]') ? [] : [...main.querySelectorAll('[data-once]')].map(key => key.cloneNode(true))
  unsaved.delete(form)
  morph(main, fresh)
  if (!ok) unsaved.add(form)
  if (!redirected) point(main.querySelector('[data-once]') ?? main.querySelector('[role=alert]') ?? main.querySelector('.notice, h1'))
  main.prepend(...keys)
  if (redirected) dispatchEvent(new Event('shown'))
}

// Moves the focus and the window to a message.
function point(message) {
  if (!message) return
  message.tabIndex = -1
  message.focus({ preventScroll: true })
  message.scrollIntoView({ block: 'center' })
}

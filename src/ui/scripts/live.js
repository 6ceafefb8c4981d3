// Refreshes all elements with `data-live`. Updates only what has changed, so that focus, selection, scroll position and typed text
// stay.

const EVERY_MS = 3000

// The address of a path of the server. Behind a proxy, the server may be under a prefix. This file is in /ui/assets/VERSION/.
export const rooted = path => new URL(`../../..${path}`, import.meta.url)

export const parse = async answer => new DOMParser().parseFromString(await answer.text(), 'text/html')

// The response with its document in `page`. Nothing if the server does not respond.
export async function load(address, options) {
  try {
    const answer = await fetch(address, options)
    return Object.assign(answer, { page: await parse(answer) })
  } catch {}
}

// ---- updating elements

const FIELD = ':is(input:not([type=hidden]), select, textarea)[name]'

// An element with a key is never reused for another one. Rows are identified by their link, so that a checkbox and the focus stay with
// their job when rows move. Fields and everything around them are identified by their name, so that typed text stays in its field. Other
// forms are identified by all of their content, so that the focused button never gets another meaning.
function key(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return
  const own = node.getAttribute('id') || node.dataset.key || node.matches('tr, li') && node.querySelector('a[href]')?.getAttribute('href')
  if (own) return own
  const field = node.matches(FIELD) ? node : node.querySelector(FIELD)
  return field ? `${node.nodeName} ${field.name}` : node.matches('form') && node.outerHTML
}

// Forms with input that is not saved yet. They stay as they are, including the version of the job that they edit.
export const unsaved = new WeakSet()
addEventListener('input', ({ target }) => target.form?.getAttribute('method') === 'post' && unsaved.add(target.form))

export function morph(old, fresh) {
  if (old.isEqualNode(fresh) || unsaved.has(old)) return
  if (old.nodeType !== fresh.nodeType || old.nodeName !== fresh.nodeName) return old.replaceWith(fresh)
  if (old.nodeType !== Node.ELEMENT_NODE) return old.data = fresh.data
  // Sections that the reader has opened stay open.
  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name) && name !== 'open') old.removeAttribute(name)
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  morphChildren(old, fresh)
}

function morphChildren(old, fresh) {
  const wanted = new Set([...fresh.children].map(key))
  const known = new Map()
  for (const child of [...old.children]) {
    const name = key(child)
    if (!name) continue
    if (wanted.has(name) && !known.has(name)) known.set(name, child)
    else child.remove()
  }
  let at = old.firstChild
  for (const next of [...fresh.childNodes]) {
    const name = key(next)
    const match = name ? known.get(name) : at && !key(at) && at.nodeName === next.nodeName ? at : null
    known.delete(name)
    if (!match) old.insertBefore(next, at)
    else {
      // Moving an element would take the focus from it.
      while (at !== match && !key(at)) at = drop(at)
      if (match === at) at = at.nextSibling
      else old.insertBefore(match, at)
      morph(match, next)
    }
  }
  while (at) at = drop(at)
}

// Returns the next node.
function drop(node) {
  const next = node.nextSibling
  node.remove()
  return next
}

// Takes over the theme, the time zone and the end of a hold. The user may have changed them, also in another tab.
export function adopt(fresh) {
  document.documentElement.dataset.theme = fresh.documentElement.dataset.theme ?? ''
  for (const menu of ['.top .zone', '.top .settings']) morph(document.querySelector(menu), fresh.querySelector(menu))
  if (!fresh.getElementById('hold')) document.getElementById('hold')?.remove()
}

// ---- messages

// `content` is a text or an element. Without it, removes the message.
export function tell(id, content, look = 'lost') {
  document.getElementById(id)?.remove()
  if (!content) return
  const notice = Object.assign(document.createElement('div'), { id, className: `notice ${look}` })
  notice.setAttribute('role', look === 'failed' ? 'alert' : 'status')
  notice.append(content)
  document.querySelector('main').prepend(notice)
  return notice
}

const AWAY = 'The server does not respond, so this page may be outdated. It reconnects by itself, and keeps what you type.'
const SIGNED_OUT = 'You are no longer signed in, so this page may be outdated. Sign in in another tab. This page keeps what you type.'

// Says why the page can't refresh itself. Without a reason, it can.
function outdated(why) {
  if (document.getElementById('away')?.textContent !== why) tell('away', why)
}

// ---- refreshing

let tag, timer
// A periodic refresh accepts content that the server has just created for another tab.
const poll = () => refresh({ 'cache-control': 'max-age=1' })

export async function refresh(headers = {}) {
  clearTimeout(timer)
  if (document.hidden) return
  // If there is nothing to refresh, only check that the server responds.
  const isLive = document.querySelector('[data-live]')
  const answer = await load(isLive ? location.href : rooted('/healthz'), { headers: tag ? { ...headers, 'if-none-match': tag } : headers, cache: 'no-store' })
  outdated(!answer || answer.status >= 500 ? AWAY : answer.status === 401 ? SIGNED_OUT : undefined)
  // Until a form has its response, the user may press again. So nothing else may take the place of its button.
  const isSending = document.querySelector('button[aria-busy]')
  if (isLive && !isSending && answer?.status === 200 && answer.page.querySelector('main')) {
    tag = answer.headers.get('etag')
    adopt(answer.page)
    for (const part of document.querySelectorAll('[data-live]')) {
      const next = answer.page.querySelector(`[data-live="${part.dataset.live}"]`)
      if (next) morph(part, next)
    }
  }
  clearTimeout(timer)
  timer = setTimeout(poll, EVERY_MS)
}

export function start() {
  document.addEventListener('visibilitychange', () => refresh())
  timer = setTimeout(poll, EVERY_MS)
}

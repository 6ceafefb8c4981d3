// Refreshes all elements with `data-live`. Updates only what has changed, so that focus, selection, scroll position and typed text
// stay.

const EVERY_MS = 3000

export const parse = async answer => new DOMParser().parseFromString(await answer.text(), 'text/html')

// ---- updating elements

// Rows are identified by their link, so that a checkbox and the focus stay with their job when rows move.
const key = node => node.id || node.dataset?.key || node.matches?.('tr, li') && node.querySelector('a[href]')?.getAttribute('href')

export function morph(old, fresh) {
  if (old.isEqualNode(fresh)) return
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
      if (match === at) at = at.nextSibling
      else old.insertBefore(match, at)
      morph(match, next)
    }
  }
  while (at) {
    const gone = at
    at = at.nextSibling
    gone.remove()
  }
}

// ---- messages

export function tell(id, text, look = 'lost') {
  document.getElementById(id)?.remove()
  if (!text) return
  const notice = document.createElement('p')
  Object.assign(notice, { id, className: `notice ${look}`, textContent: text })
  notice.setAttribute('role', 'status')
  document.querySelector('main').prepend(notice)
}

let isAway = false
export function away(is) {
  if (is !== isAway) tell('away', is && 'The server does not respond, so this page may be outdated. It reconnects by itself, and keeps what you type.')
  isAway = is
}

// ---- refreshing

let tag, timer
// A periodic refresh accepts content that the server has just created for another tab.
const poll = () => refresh({ 'cache-control': 'max-age=1' })

export async function refresh(headers = {}) {
  clearTimeout(timer)
  if (document.hidden) return
  const parts = [...document.querySelectorAll('[data-live]')]
  try {
    // If there is nothing to refresh, only check that the server responds.
    const answer = await fetch(parts.length || isAway ? location.href : '/healthz', { headers: tag ? { ...headers, 'if-none-match': tag } : headers, cache: 'no-store' })
    away(answer.status >= 500)
    if (answer.status === 200 && parts.length) {
      tag = answer.headers.get('etag')
      const fresh = await parse(answer)
      document.documentElement.dataset.theme = fresh.documentElement.dataset.theme ?? ''
      // Another tab may have switched the time zone.
      morph(document.querySelector('.zone summary'), fresh.querySelector('.zone summary'))
      for (const part of parts) {
        const next = fresh.querySelector(`[data-live="${part.dataset.live}"]`)
        if (next) morph(part, next)
      }
    }
  } catch {
    away(true)
  }
  clearTimeout(timer)
  timer = setTimeout(poll, EVERY_MS)
}

export function start() {
  document.addEventListener('visibilitychange', () => refresh())
  timer = setTimeout(poll, EVERY_MS)
}

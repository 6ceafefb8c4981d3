// The output of a run. Loads more lines when the user scrolls, and removes others, so that the page stays small. While the run
// continues, its event stream tells when there is new output.
import { morph, parse, refresh, rooted } from './live.js'

const LINES_MAX = 3000
const RUSH_MS = 200
const POLL_MS = 2000

const output = document.querySelector('.output[data-run]')
if (output) {
  const [sheets, find, follow] = ['.sheets', 'form', '[role=switch]'].map(selector => output.querySelector(selector))
  const address = location.pathname
  const lists = () => [...sheets.querySelectorAll('ol')]
  const ask = async query => (await parse(await fetch(`${address}?${query}`, { cache: 'no-store' }))).querySelector('.output')

  // Keeps `line` at its position on the screen while other lines are added or removed.
  const steadily = (line, change) => {
    const before = line?.getBoundingClientRect().top
    change()
    if (line?.isConnected) scrollBy(0, line.getBoundingClientRect().top - before)
  }

  const show = fresh => {
    morph(sheets, fresh.querySelector('.sheets'))
    watch()
  }

  // ---- scrolling

  const more = new IntersectionObserver(async entries => {
    const link = entries.find(entry => entry.isIntersecting)?.target
    if (!link) return
    more.unobserve(link)
    await load(link).catch(() => more.observe(link))
  }, { rootMargin: '600px' })
  const watch = () => {
    more.disconnect()
    for (const link of sheets.querySelectorAll('.earlier, .later')) more.observe(link)
  }

  async function load(link) {
    const isEarlier = link.matches('.earlier')
    const fresh = await ask(new URL(link.href).searchParams)
    if (!link.isConnected) return
    const list = fresh.querySelector('ol')
    const [first, last] = [lists()[0], lists().at(-1)]
    steadily((isEarlier ? first : last).querySelector('li'), () => {
      const rest = fresh.querySelector(isEarlier ? '.earlier' : '.later, ol ~ .more')?.closest('.more')
      const place = link.closest('.more')
      if (isEarlier) place.after(list)
      else place.before(list)
      if (rest) place.replaceWith(rest)
      else place.remove()
    })
    const kept = isEarlier ? last : first
    steadily(list.querySelector('li'), () => trim(kept, isEarlier))
    watch()
  }

  // Removes the sheet at the other end, and leaves a link to it.
  function trim(list, isLast) {
    if (sheets.querySelectorAll('li').length <= LINES_MAX) return
    const neighbour = isLast ? list.previousElementSibling : list.nextElementSibling
    const link = document.createElement('a')
    link.className = isLast ? 'later' : 'earlier'
    link.textContent = isLast ? 'Later lines' : 'Earlier lines'
    link.href = isLast ? `?at=${list.dataset.at}` : `?before=${neighbour.dataset.at.split('.')[1]}`
    const place = document.createElement('p')
    place.className = 'more'
    place.append(link)
    for (const old of sheets.querySelectorAll(':scope > .more')) if (isLast === Boolean(list.compareDocumentPosition(old) & Node.DOCUMENT_POSITION_FOLLOWING)) old.remove()
    list.replaceWith(place)
  }

  // ---- lines and text

  async function jump() {
    const line = /^#L(\d+)$/.exec(location.hash)?.[1]
    if (!line || document.getElementById(`L${line}`)) return
    show(await ask(`line=${line}`))
    // Makes the browser search for the line again and mark it.
    if (document.getElementById(`L${line}`)) location.replace(location.hash)
  }
  addEventListener('hashchange', jump)

  find.addEventListener('submit', async event => {
    event.preventDefault()
    follow.checked = false
    listen()
    const fresh = await ask(new URLSearchParams(new FormData(find)))
    show(fresh)
    find.elements.after.value = fresh.querySelector('[name=after]').value
    find.querySelector('output').textContent = fresh.querySelector('form output').textContent
    sheets.querySelector('.now')?.scrollIntoView({ block: 'center' })
  })
  find.elements.find.addEventListener('input', () => {
    find.elements.after.value = 0
    find.querySelector('output').textContent = ''
  })

  // ---- following

  let stream, isBusy = false, isBehind = false
  const isAtEnd = () => sheets.getBoundingClientRect().bottom < innerHeight + 200

  async function tail() {
    if (isBusy) return isBehind = true
    isBusy = true
    isBehind = false
    try {
      const at = lists()[0]?.dataset.at ?? '0.1.0.0.0'
      const fresh = await ask(`at=${at}&before=end`)
      if (follow.checked) {
        show(fresh)
        if (!isAtEnd()) sheets.lastElementChild.scrollIntoView({ block: 'end' })
      }
      if (stream?.isPoll && !('open' in fresh.dataset)) end()
    } catch {} // the stream reconnects by itself, and then sends an event
    setTimeout(() => {
      isBusy = false
      if (isBehind) tail()
    }, RUSH_MS)
  }

  function listen() {
    const isWanted = follow.checked && !document.hidden && 'open' in output.dataset
    if (isWanted === Boolean(stream)) return
    stream?.close()
    stream = null
    if (!isWanted) return
    const from = lists().at(-1)?.dataset.end.split('.')[0] ?? 0
    stream = new EventSource(rooted(`/runs/${output.dataset.run}/output?follow=true&from=${from}`))
    for (const kind of ['open', 'stdout', 'stderr', 'dropped']) stream.addEventListener(kind, tail)
    stream.addEventListener('end', end)
    windows.postMessage('streaming')
  }

  async function end() {
    delete output.dataset.open
    follow.closest('label').hidden = true
    await tail()
    listen()
    refresh()
  }

  // A browser has six connections for a host. So only the window that began last keeps its stream, and the others poll.
  const windows = new BroadcastChannel('output')
  windows.onmessage = () => {
    if (!stream || stream.isPoll) return
    stream.close()
    const timer = setInterval(tail, POLL_MS)
    stream = { isPoll: true, close: () => clearInterval(timer) }
  }

  // If the user scrolls up, stop following.
  addEventListener('wheel', event => {
    if (event.deltaY < 0 && stream && scrollY > 0) {
      follow.checked = false
      listen()
    }
  }, { passive: true })
  follow.addEventListener('change', listen)
  document.addEventListener('visibilitychange', listen)

  const isOpen = 'open' in output.dataset
  follow.closest('label').hidden = !isOpen
  follow.checked = isOpen && !location.hash && !location.search
  listen()
  watch()
  jump()
}

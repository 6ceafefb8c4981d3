// Fills a text field from a file. The file stays in the browser until the form is sent.
import { tell } from './live.js'

addEventListener('change', async ({ target }) => {
  const [file] = target.matches('[data-fills]') ? target.files : []
  if (!file) return
  const refuse = why => tell('file', `${file.name} is not read: ${why}.`, 'failed')
  const { fills, bytesMax } = target.dataset
  target.value = ''
  if (file.size > bytesMax) return refuse(`it has ${file.size} bytes; allowed: ${bytesMax}. Split it, or use the command line`)
  try {
    const bytes = new Uint8Array(await file.arrayBuffer())
    const encoding = { 255: 'utf-16le', 254: 'utf-16be' }[bytes[0]] ?? 'utf-8'
    const field = target.form.elements[fills]
    field.value = new TextDecoder(encoding, { fatal: true }).decode(bytes)
    field.dispatchEvent(new Event('input', { bubbles: true }))
    tell('file')
  } catch {
    refuse('it is not text in UTF-8 or UTF-16')
  }
})

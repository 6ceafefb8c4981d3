// The button beside a text copies it. Browsers allow that only over HTTPS and on localhost. Elsewhere, the button selects the text.

addEventListener('click', async ({ target }) => {
  const button = target.closest('.copyable button')
  if (!button) return
  const text = button.parentElement.querySelector('pre')
  getSelection().selectAllChildren(text)
  const isCopied = await navigator.clipboard?.writeText(text.textContent).then(() => true, () => false)
  button.textContent = isCopied ? 'Copied' : 'Selected'
})

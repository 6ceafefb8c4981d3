// The grid of a root: arrow keys move between cells, and Shift with a click selects all cells since the last click.

const MOVES = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] }

const place = control => [control.closest('tr').rowIndex, control.closest('td').cellIndex]

addEventListener('keydown', event => {
  const move = MOVES[event.key]
  if (!move || event.altKey || event.metaKey || !event.target.matches('.matrix td > *')) return
  event.preventDefault()
  const { rows } = event.target.closest('table')
  let [row, column] = place(event.target), cell
  do cell = rows[row += move[0]]?.cells[column += move[1]]
  while (cell && !cell.firstElementChild)
  cell?.querySelector('td > :is(a, input)')?.focus()
})

let last
addEventListener('click', ({ target, shiftKey }) => {
  if (!target.matches('.matrix input')) return
  const cells = [...target.form.querySelectorAll('.matrix input')]
  if (shiftKey && last?.isConnected) {
    const [from, to] = [last, target].map(place)
    const isBetween = tick => place(tick).every((at, axis) => (at - from[axis]) * (at - to[axis]) <= 0)
    for (const tick of cells.filter(isBetween)) tick.checked = target.checked
  }
  last = target
  target.form.querySelector('.bulk p').textContent = `${cells.filter(tick => tick.checked).length} selected`
})

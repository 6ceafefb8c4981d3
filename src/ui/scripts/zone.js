// Adds local time to the menu of time zones, because only a script knows the zone of the browser.

const value = Intl.DateTimeFormat().resolvedOptions().timeZone
document.querySelector('.zone div')?.prepend(Object.assign(document.createElement('button'), { name: 'zone', value, textContent: 'Local time' }))

// Tells the server the time zone of the browser, which only a script knows.

const zone = Intl.DateTimeFormat().resolvedOptions().timeZone
const isNoted = () => document.cookie.split('; ').includes(`browser_zone=${zone}`)

if (!isNoted()) {
  document.cookie = `browser_zone=${zone}; path=/; max-age=31536000; samesite=lax`
  const shown = document.querySelector('.zone').dataset
  // Without the cookie, the page would reload forever. A page that answers a form must not be sent again.
  const canReload = isNoted() && !document.querySelector('.login, [data-once], [role=alert]')
  if (canReload && shown.choice === 'browser' && shown.zone !== zone) location.reload()
}

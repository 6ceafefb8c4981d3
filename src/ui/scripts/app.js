// Loads all scripts. Every page works without them.
import { start } from './live.js'
import './copy.js'
import './file.js'
import './form.js'
import './keys.js'
import './output.js'
import './picks.js'
import './send.js'
import './zone.js'

start()

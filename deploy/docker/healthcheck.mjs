// Whether the server in this container answers at all. It is not asked whether it is ready: Docker Swarm and others restart a
// container that is not healthy, which helps a server that hangs, and harms one that has only lost its majority.
// SKEIN_HEALTH_URL says where to ask, https://127.0.0.1:7701/version if the server speaks TLS. The certificate is not checked,
// because it is made for the names that clients use.
import http from 'node:http'
import https from 'node:https'
import { text } from 'node:stream/consumers'

// The bodies of /version, /health, the other probes, and /metrics. Another program on the port may answer 200 too.
const SERVER_BODY = /"etcdserver":|"health":"true"|^ok\n|^# TYPE skein_/m

function fail({ message }) {
  console.error(message)
  process.exitCode = 1
}

const url = process.env['SKEIN_HEALTH_URL'] ?? 'http://127.0.0.1:7701/version'
const options = { timeout: 2_000, rejectUnauthorized: false }
const request = (url.startsWith('https:') ? https : http).get(url, options, (response) => {
  text(response)
    .then((body) => {
      if (response.statusCode !== 200 || !SERVER_BODY.test(body))
        throw new Error(`not a healthy server's response: ${response.statusCode} ${body.slice(0, 200)}`)
    })
    .catch(fail)
})
request.on('timeout', () => request.destroy(new Error('no answer in time')))
request.on('error', fail)

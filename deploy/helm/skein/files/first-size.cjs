// A StatefulSet without spec.replicas starts with one pod, which has no quorum and so cannot ask for more. An
// autoscaled cluster has at least three, so this raises only that default.
const { readFileSync } = require('node:fs')
const { request } = require('node:https')
const { text } = require('node:stream/consumers')
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port, ACCOUNT, STATEFUL_SET, MIN } = process.env
const read = (name) => readFileSync(`${ACCOUNT}/${name}`, 'utf8').trim()
const path = `/apis/apps/v1/namespaces/${read('namespace')}/statefulsets/${STATEFUL_SET}/scale`
const headers = { authorization: `Bearer ${read('token')}`, 'content-type': 'application/json' }

async function call(method, body) {
  const options = { host, port, method, path, headers, ca: read('ca.crt'), signal: AbortSignal.timeout(10_000) }
  const response = await new Promise((resolve, reject) => {
    request(options, resolve).on('error', reject).end(JSON.stringify(body))
  })
  const answer = await text(response)
  // A proxy may answer 200 in the apiserver's place.
  const scale = response.statusCode === 200 && answer.startsWith('{') ? JSON.parse(answer) : {}
  const isResult = scale.kind === 'Scale' && (body === undefined || scale.spec.replicas === body.spec.replicas)
  if (!isResult) throw new Error(`Kubernetes answered ${response.statusCode} to ${method} ${path}: ${answer}`)
  return scale
}

void call('GET').then(
  (scale) => scale.spec.replicas === 1 && call('PUT', { ...scale, spec: { replicas: Number(MIN) } }),
)

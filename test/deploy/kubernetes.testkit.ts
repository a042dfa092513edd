/** A fake Kubernetes API server with a few secrets, so that Helm can render a chart as for an install or upgrade. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'

type Secrets = Readonly<Record<string, Readonly<Record<string, string>>>>

const KINDS: Readonly<Record<string, readonly string[]>> = {
  apps: ['StatefulSet'],
  batch: ['Job'],
  policy: ['PodDisruptionBudget'],
}
const CORE = ['Secret', 'ConfigMap', 'Service', 'ServiceAccount']

/** The response to a GET, or undefined if there is no such resource. */
function answer(path: string, secrets: Secrets): object | undefined {
  const [, group, version] = /^\/apis\/([a-z]+)\/(v1)$/.exec(path) ?? []
  const resources = path === '/api/v1' ? CORE : KINDS[group ?? '']
  if (resources !== undefined) {
    const list = resources.map((kind) => {
      const name = `${kind.toLowerCase()}s`
      return { name, singularName: '', namespaced: true, kind, verbs: ['get', 'list'] }
    })
    const groupVersion = group === undefined ? 'v1' : `${group}/${version}`
    return { kind: 'APIResourceList', groupVersion, resources: list }
  }
  if (path === '/version') return { major: '1', minor: '33', gitVersion: 'v1.33.0' }
  if (path === '/api') return { kind: 'APIVersions', versions: ['v1'] }
  if (path === '/apis') {
    const groups = Object.keys(KINDS).map((name) => {
      const preferredVersion = { groupVersion: `${name}/v1`, version: 'v1' }
      return { name, versions: [preferredVersion], preferredVersion }
    })
    return { kind: 'APIGroupList', apiVersion: 'v1', groups }
  }
  if (path.endsWith('/secrets')) return { kind: 'SecretList', apiVersion: 'v1', metadata: {}, items: [] }
  const name = /\/secrets\/([a-z-]+)$/.exec(path)?.[1] ?? ''
  const data = secrets[name]
  return data && { kind: 'Secret', apiVersion: 'v1', metadata: { name, namespace: 'data' }, data }
}

/** `use` gets the address of a cluster that has these secrets. Their values are in base64. */
export async function withKubernetes<T>(secrets: Secrets, use: (url: string) => Promise<T>): Promise<T> {
  const server = createServer((request, response) => {
    const found = answer(new URL(request.url ?? '/', 'http://cluster').pathname, secrets)
    const missing = { kind: 'Status', apiVersion: 'v1', status: 'Failure', reason: 'NotFound', code: 404 }
    response.writeHead(found === undefined ? 404 : 200, { 'content-type': 'application/json' })
    response.end(JSON.stringify(found ?? missing))
  })
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  try {
    return await use(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  } finally {
    server.closeAllConnections()
    await new Promise((closed) => server.close(closed))
  }
}

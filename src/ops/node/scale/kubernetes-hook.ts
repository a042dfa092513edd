/**
 * Scales a StatefulSet from a pod in its namespace. The write names the resource version that was read before the
 * number, so the apiserver rejects a stale one and no lock is needed.
 */
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Hook } from '../../scale/index.ts'

/** Where Kubernetes mounts a pod's `token`, `ca.crt` and `namespace`. */
export const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
const TIMEOUT_MS = 10_000

export type KubernetesTarget = {
  readonly host: string
  readonly port: number
  readonly serviceAccount: string
  readonly statefulSet: string
}

type Scale = { readonly spec: { readonly replicas?: number } }

export function kubernetesHook(target: KubernetesTarget, onScaled: (servers: number) => void): Hook {
  return async (read) => {
    const scale = await callScale(target, 'GET')
    const { replicas = 0 } = scale.spec
    const resize = await read()
    // As for a HorizontalPodAutoscaler, 0 replicas mean that an operator has stopped the cluster.
    if (resize === undefined || replicas === 0) return
    const { servers, isGrowOnly, prefix, first } = resize
    if (prefix !== `${target.statefulSet}-` || first !== 0)
      throw new Error(`the cluster's first slot is ${prefix}${first}, which is not ${target.statefulSet}-0`)
    if (servers === replicas || (isGrowOnly && servers < replicas)) return
    await callScale(target, 'PUT', { ...scale, spec: { replicas: servers } })
    onScaled(servers)
  }
}

async function callScale(target: KubernetesTarget, method: 'GET' | 'PUT', body?: Scale): Promise<Scale> {
  const { host, port, serviceAccount, statefulSet } = target
  // Read each time, because the kubelet rotates the token.
  const read = async (name: string): Promise<string> => (await readFile(join(serviceAccount, name), 'utf8')).trim()
  const [token, ca, namespace] = await Promise.all([read('token'), read('ca.crt'), read('namespace')])
  const path = `/apis/apps/v1/namespaces/${encodeURIComponent(namespace)}/statefulsets/${encodeURIComponent(statefulSet)}/scale`
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ host, port, method, path, headers, ca, signal: AbortSignal.timeout(TIMEOUT_MS) }, resolve)
      .on('error', reject)
      .end(body && JSON.stringify(body))
  })
  const responseText = await text(response)
  const scale = response.statusCode === 200 ? parseScale(responseText) : undefined
  if (scale !== undefined && (body === undefined || scale.spec.replicas === body.spec.replicas)) return scale
  throw new Error(
    `Kubernetes answered ${response.statusCode} to ${method} ${path}: ${responseText.trim().slice(0, 500)}`,
  )
}

/** Undefined for any other body, such as a proxy's. */
function parseScale(body: string): Scale | undefined {
  try {
    const scale = JSON.parse(body) as Partial<Scale> & { readonly kind?: string }
    return scale.kind === 'Scale' ? { ...scale, spec: scale.spec ?? {} } : undefined
  } catch {
    return undefined
  }
}

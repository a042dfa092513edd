/** Has the real kubeadm write certificates and the static pod of a stacked etcd, and moves that pod to loopback. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { parse, stringify } from 'yaml'
import { freePortRange } from '../../../src/cli/cli.testkit.ts'
import { etcdctl } from '../etcd/etcdctl.testkit.ts'

const PATCHES = fileURLToPath(new URL('../../../../deploy/kubeadm', import.meta.url))
/** kubeadm rejects a loopback address. This one, from RFC 5737, is only written to files. */
const NODE_IP = '192.0.2.10'
const CERTIFICATES = ['etcd-ca', 'etcd-server', 'etcd-peer', 'apiserver-etcd-client']

type Probe = { readonly httpGet: { readonly path: string } }
type Container = { readonly command: readonly string[] } & Record<`${'liveness' | 'readiness' | 'startup'}Probe`, Probe>

export type Node = {
  readonly name: string
  readonly dataDirectory: string
  /** The pod's command after `skein`, as `kubeadm init` writes it. */
  readonly args: readonly string[]
  /** The listen URL on loopback, which the node's kube-apiserver uses. */
  readonly localUrl: string
  readonly clientUrl: string
  readonly peerUrl: string
  /** The URLs that the kubelet probes. */
  readonly probes: readonly string[]
}

export type ControlPlane = {
  /** The files of kube-apiserver's client certificate. */
  readonly tls: { readonly ca: string; readonly cert: string; readonly key: string }
  node(name: string): Promise<Node>
  /** Runs etcdctl with that certificate. */
  etcdctl(url: string, line: string): ReturnType<typeof etcdctl>
}

export async function controlPlaneIn(directory: string): Promise<ControlPlane> {
  mkdirSync(directory, { recursive: true })
  const [config, pki] = [join(directory, 'kubeadm.yaml'), join(directory, 'pki')]
  const env = { PATH: process.env['PATH'], KUBEADM_INIT_DRYRUN_DIR: join(directory, 'manifests') }
  const kubeadm = async (...args: readonly string[]): Promise<string> =>
    (await promisify(execFile)('kubeadm', args, { env })).stdout.trim()
  const apiVersion = 'kubeadm.k8s.io/v1beta4'
  const documents = [
    {
      apiVersion,
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: NODE_IP },
      nodeRegistration: { name: 'the-node', criSocket: `unix://${directory}/unused.sock` },
      patches: { directory: PATCHES },
    },
    {
      apiVersion,
      kind: 'ClusterConfiguration',
      // Without a version, kubeadm would look one up on the Internet.
      kubernetesVersion: await kubeadm('version', '-o', 'short'),
      certificatesDir: pki,
      encryptionAlgorithm: 'ECDSA-P256',
      etcd: { local: { dataDir: join(directory, 'the-node') } },
    },
  ]
  writeFileSync(config, documents.map((one) => stringify(one)).join('---\n'))
  for (const name of CERTIFICATES) await kubeadm('init', 'phase', 'certs', name, '--config', config)
  await kubeadm('init', 'phase', 'etcd', 'local', '--config', config, '--dry-run')
  const pod = parse(readFileSync(join(directory, 'manifests', 'etcd.yaml'), 'utf8')) as {
    spec: { containers: [Container] }
  }
  const [cert, key] = [join(pki, 'apiserver-etcd-client.crt'), join(pki, 'apiserver-etcd-client.key')]
  const ca = join(pki, 'etcd', 'ca.crt')
  return {
    tls: { ca, cert, key },
    node: async (name) => nodeOf(pod.spec.containers[0], name, directory),
    etcdctl: async (url, line) => etcdctl([url], `--cacert=${ca} --cert=${cert} --key=${key} ${line}`),
  }
}

async function nodeOf(container: Container, name: string, directory: string): Promise<Node> {
  const port = await freePortRange(4)
  const at = (offset: number): string => `127.0.0.1:${port + offset}`
  const moves: Readonly<Record<string, string>> = {
    '127.0.0.1:2379': at(0),
    [`${NODE_IP}:2379`]: at(1),
    [`${NODE_IP}:2380`]: at(2),
    '127.0.0.1:2381': at(3),
  }
  const moved = (arg: string): string =>
    arg.replaceAll('the-node', name).replaceAll(/[\d.]+:23\d\d\b/g, (address) => moves[address] ?? assert.fail(address))
  const [program, ...args] = container.command.map(moved)
  assert.equal(program, 'skein')
  const { livenessProbe, readinessProbe, startupProbe } = container
  return {
    name,
    dataDirectory: join(directory, name),
    args,
    localUrl: `https://${at(0)}`,
    clientUrl: `https://${at(1)}`,
    peerUrl: `https://${at(2)}`,
    probes: [livenessProbe, readinessProbe, startupProbe].map(({ httpGet }) => `http://${at(3)}${httpGet.path}`),
  }
}

/** The arguments of a node as `kubeadm join` writes them: with all members so far, itself included. */
export function joining(node: Node, members: readonly Node[]): readonly string[] {
  const list = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()
  const args = node.args.map((arg) => (arg.startsWith('--initial-cluster=') ? `--initial-cluster=${list}` : arg))
  return [...args, '--initial-cluster-state=existing']
}

export async function passesProbes({ probes }: Node): Promise<boolean> {
  const passes = async (url: string): Promise<boolean> =>
    fetch(url).then(
      async (response) => (await response.text()) === 'ok\n',
      () => false,
    )
  return (await Promise.all(probes.map(passes))).every(Boolean)
}

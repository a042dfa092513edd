/** Builds a control plane's store of three `skein etcd` as kubeadm does, with its certificates and command line. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { startSkein, temporaryDirectory, untilTrue, type Running } from '../../../src/cli/cli.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'
import { controlPlaneIn, joining, passesProbes, type ControlPlane, type Node } from './kubeadm.testkit.ts'

const skip = missing('kubeadm') || missing('etcdctl')
const temporary = temporaryDirectory()
after(() => temporary.remove())

async function start(args: readonly string[]): Promise<Running> {
  const running = startSkein(args)
  await running.line(/^serving/)
  return running
}

/** Repeats a command until it succeeds, as kubeadm does, and returns its output. */
async function ctl(plane: ControlPlane, url: string, line: string): Promise<string> {
  let stdout = ''
  await untilTrue(`etcdctl ${line}`, async () => {
    const outcome = await plane.etcdctl(url, line)
    stdout = outcome.stdout.trim()
    return outcome.status === 0
  })
  return stdout
}

/** The steps of `kubeadm join --control-plane`. The last of `members` is the new one. */
async function joinLast(plane: ControlPlane, members: readonly Node[]): Promise<Running> {
  const [{ clientUrl }, node] = [members[0] as Node, members.at(-1) as Node]
  const rowOf = async (): Promise<readonly string[]> =>
    (await ctl(plane, clientUrl, 'member list'))
      .split('\n')
      .find((row) => row.includes(node.peerUrl))
      ?.split(', ') ?? []
  await ctl(plane, clientUrl, `member add ${node.name} --learner --peer-urls=${node.peerUrl}`)
  const [id = '', state] = await rowOf()
  assert.equal(state, 'unstarted')
  const running = await start(joining(node, members))
  await untilTrue('the learner has started', async () => (await rowOf())[1] === 'started')
  assert.deepEqual(await rowOf(), [id, 'started', node.name, node.peerUrl, node.clientUrl, 'true'])
  await ctl(plane, clientUrl, `member promote ${id}`)
  assert.equal((await rowOf())[5], 'false')
  await untilTrue('the probes pass', async () => passesProbes(node))
  return running
}

test('three members form a cluster by adding and promoting learners, and restart', { skip }, async () => {
  const plane = await controlPlaneIn(join(temporary.path, 'three'))
  const nodes = [await plane.node('cp1'), await plane.node('cp2'), await plane.node('cp3')] as const
  const [first, second, third] = nodes
  const founder = await start(first.args)
  await untilTrue('the probes pass', async () => passesProbes(first))
  assert.match(founder.stderr(), /without a meaning here: --feature-gates, --snapshot-count\n/)
  await ctl(plane, first.localUrl, 'put a one')
  const joined = await joinLast(plane, [first, second])
  await joinLast(plane, nodes)
  const status = await ctl(plane, first.localUrl, 'endpoint status --cluster -w json')
  const statuses = JSON.parse(status) as readonly { Endpoint: string; Status: { errors?: unknown } }[]
  assert.deepEqual(
    new Map(statuses.map((one) => [one.Endpoint, one.Status.errors])),
    new Map(nodes.map(({ clientUrl }) => [clientUrl, undefined])),
  )

  // Each manifest keeps the member list of its own start.
  const restarts = [
    [founder, first, first.args],
    [joined, second, joining(second, [first, second])],
  ] as const
  for (const [running, node, args] of restarts) {
    running.child.kill('SIGKILL')
    await running.ended()
    await ctl(plane, third.localUrl, `put a without-${node.name}`)
    await start(args)
    assert.equal(await ctl(plane, node.localUrl, 'get a --print-value-only'), `without-${node.name}`)
    await untilTrue('the probes pass', async () => passesProbes(node))
  }
})

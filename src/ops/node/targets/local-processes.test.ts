/** Only the same boot, the same PID namespace and a local file system prove that a process has exited. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { processesAt } from './local-processes.ts'

const EXT4 = 0xef53
const NFS = 0x6969

test(
  'an exit is proven only for a pid of this boot and namespace',
  { skip: process.platform !== 'linux' && 'it takes Linux' },
  () => {
    const local = processesAt('.', () => EXT4)
    const shared = processesAt('.', () => NFS)
    const [boot, namespace] = local.self()?.split('_') ?? []
    const { pid } = spawnSync('true')
    assert.equal(local.hasExited(`${boot}_${namespace}_${pid}`), true)
    for (const other of [
      local.self() ?? '',
      `other_${namespace}_${pid}`,
      `${boot}_1_${pid}`,
      `${boot}_${namespace}_0`,
      '',
    ])
      assert.equal(local.hasExited(other), false, other)
    assert.equal(shared.self(), undefined)
    assert.equal(shared.hasExited(`${boot}_${namespace}_${pid}`), false)
  },
)

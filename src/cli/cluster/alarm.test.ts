/** Tests `skein alarm --all-spaces` while a space has no quorum. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { ALARM_TYPE, type AlarmMember } from '../../protocol/etcd/index.ts'
import { EXIT } from '../exit.ts'
import { flag, parseOptions } from '../options.ts'
import { createOutput } from '../output.ts'
import { alarm } from './alarm.ts'

test('a space without a quorum is named, and the others are still disarmed', async () => {
  const space = (name: string): object => ({
    maintenance: {
      alarms: () =>
        name === 'broken'
          ? Promise.reject(new SkeinError(failure('no-leader', 'there is no leader')))
          : Promise.resolve(name === 'full' ? [{ memberId: 1n, alarm: ALARM_TYPE.nospace }] : []),
      disarm: (alarms: readonly AlarmMember[]) => Promise.resolve(alarms),
    },
  })
  const spaces = { list: () => Promise.resolve(['broken', 'full'].map((name) => ({ name, kind: 'strong' }))) }
  const client = { ...space('default'), space, spaces } as unknown as Client
  const lines: string[] = []
  const keep = (line: string): void => void lines.push(line)
  const parsed = parseOptions('alarm', ['--all-spaces'], { 'all-spaces': flag('') })
  const code = await alarm('disarm', client, client, parsed, { ...createOutput(false), print: keep, progress: keep })
  assert.equal(code, EXIT.unreachable)
  assert.deepEqual(lines, [
    'skein: the space broken is skipped: there is no leader',
    'memberID:1 alarm:NOSPACE space:full',
  ])
})

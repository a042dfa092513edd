/** Tests which names and addresses a server accepts as its own or another member's. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok } from '../platform/base/index.ts'
import type { Requests, ServerOptions } from '../cluster/member/index.ts'
import { knownHosts } from './known-hosts.ts'

test('known hosts are those of the options and of the current members', () => {
  const urls = ['http://db1.example.com:7701']
  const members = ((_linearizable, _deadlineMs, done) =>
    done(
      ok({ members: [{ clientUrls: urls, peerUrls: ['https://[::1]:1'] }], revision: 1 } as never),
    )) as Requests['members']
  const options = {
    name: 'S1',
    dataDirectory: '',
    clusterKey: new Uint8Array(32),
    listen: '127.0.0.1:7701',
    advertise: 'db0.example.com:7701',
    httpHosts: ['skein.example.com'],
  } satisfies ServerOptions
  const hosts = knownHosts(options, { members })
  const first = ['127.0.0.1', 'db0.example.com', 'db1.example.com', '::1', 'skein.example.com']
  assert.deepEqual(hosts(), first)
  urls.push('http://db2.example.com:7701')
  assert.ok(hosts().includes('db2.example.com'))
})

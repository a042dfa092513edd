/** Checks the choice of ports for servers that are started later. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { freePortRange, freePorts } from './index.ts'

test('free ports are distinct, outside the ephemeral range, and bindable', async () => {
  const ports = (await Promise.all([freePorts(200), freePorts(300)])).flat()
  assert.equal(new Set(ports).size, 500)
  assert.ok(ports.every((port) => port >= 10_240 && port < 32_768))
  const server = createServer()
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(ports[0], '127.0.0.1', resolve))
  server.close()
})

test('another process gets different ports, even before any is bound', async () => {
  const here = new Set(await freePorts(500))
  const program = `import { freePorts } from ${JSON.stringify(new URL('./index.js', import.meta.url).href)}
    console.log(JSON.stringify(await freePorts(500)))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
  const there = JSON.parse(stdout) as number[]
  assert.equal(there.length, 500)
  assert.deepEqual(
    there.filter((port) => here.has(port)),
    [],
  )
})

test('the last port of the longest range stays free beside another range, and a longer one is refused', async () => {
  const first = await freePortRange(9)
  await freePortRange(1)
  const server = createServer().listen(first + 8, '127.0.0.1')
  await once(server, 'listening')
  server.close()
  await assert.rejects(freePortRange(10), /at most 9 ports, not 10/)
})

test('a reservation closes a stray connection, whose reset would otherwise crash the process', async () => {
  const socket = connect((await freePortRange(1)) - 1, '127.0.0.1').resume()
  assert.deepEqual(await once(socket, 'close'), [false])
})

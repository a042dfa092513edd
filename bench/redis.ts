/** Starts one Debian redis-server for benchmarks, with `appendfsync always`. */
import { Redis } from 'ioredis'
import { freePorts } from '../src/platform/world/node/index.ts'
import { killProcess, makeDirectory, removeDirectory, startProcess } from './cleanup.ts'

export type RedisServer = { readonly port: number; readonly pid: number; stop(): Promise<void> }

export async function startRedis(): Promise<RedisServer> {
  const directory = makeDirectory('redis-bench-')
  const [port = 0] = await freePorts(1)
  const child = startProcess(
    'redis-server',
    [
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--dir',
      directory,
      '--save',
      '',
      '--appendonly',
      'yes',
      '--appendfsync',
      'always',
      '--maxmemory-policy',
      'noeviction',
    ],
    'ignore',
  )
  const stop = async (): Promise<void> => {
    await killProcess(child)
    removeDirectory(directory)
  }
  const client = new Redis(port, '127.0.0.1', { retryStrategy: () => 50, maxRetriesPerRequest: 200 })
  // Ignore connection errors while the server starts.
  client.on('error', () => undefined)
  try {
    await client.ping()
  } catch (error) {
    await stop()
    throw error
  } finally {
    client.disconnect()
  }
  return { port, pid: child.pid ?? 0, stop }
}

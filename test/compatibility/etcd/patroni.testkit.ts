/** Debian PostgreSQL servers managed by Patroni, each with all its files in one directory. */
import { execFile, spawn, spawnSync } from 'node:child_process'
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { missing } from './etcd.testkit.ts'
import {
  chownToPostgres,
  killAll,
  makeDatabase,
  missingPostgres,
  OWNER,
  type Owner,
  PASSWORD,
  programs,
} from '../../support/postgres.testkit.ts'

export type PatroniServer = {
  /** The Patroni cluster name. The databases of one scope are replicas of each other. */
  readonly scope: string
  readonly name: string
  readonly directory: string
  readonly apiPort: number
  readonly sqlPort: number
  /** The etcd v3 endpoints for Patroni. */
  readonly hosts: readonly string[]
}

/** The reason for `skip` of node:test, or false if everything is installed. Throws in CI, where it must be. */
export function missingDatabases(): string | false {
  if (spawnSync('/usr/bin/python3', ['-c', 'import patroni.dcs.etcd3']).status !== 0)
    return missing('patroni with python3-etcd')
  return missingPostgres()
}

export class Database {
  readonly place: PatroniServer
  readonly #home: string
  #said = ''

  constructor(place: PatroniServer) {
    this.place = place
    this.#home = join(realpathSync(place.directory), place.name)
    mkdirSync(this.#home, { mode: 0o700 })
    const file = join(this.#home, 'patroni.json')
    // Patroni reads YAML, which includes JSON.
    writeFileSync(file, JSON.stringify(configuration(place, this.#home)))
    chownToPostgres(this.#home, file)
  }

  /** The recent output of Patroni and PostgreSQL. */
  get said(): string {
    return this.#said
  }

  /**
   * Creates an empty database for Patroni to adopt. If Patroni bootstrapped it and timed out on Skein's response, it
   * would wait forever, mistaking its own key for another server's.
   */
  async create(): Promise<void> {
    await makeDatabase(this.#home)
  }

  start(): void {
    const child = spawn('patroni', ['patroni.json'], { ...this.#surroundings(), stdio: ['ignore', 'pipe', 'pipe'] })
    for (const output of [child.stdout, child.stderr])
      output.setEncoding('utf8').on('data', (text: string) => (this.#said = (this.#said + text).slice(-20_000)))
  }

  /** The role that Patroni's REST API reports, or undefined if it is neither. */
  async role(): Promise<'primary' | 'replica' | undefined> {
    for (const role of ['primary', 'replica'] as const) {
      const answer = await fetch(`http://127.0.0.1:${this.place.apiPort}/${role}`).catch(() => undefined)
      await answer?.text()
      if (answer?.ok === true) return role
    }
    return undefined
  }

  /** Also asks PostgreSQL, because Patroni reports the primary role slightly early. */
  async takesWrites(): Promise<boolean> {
    return (await this.role()) === 'primary' && (await this.sql('SELECT pg_is_in_recovery()')) === 'f'
  }

  async sql(statement: string): Promise<string> {
    const address = `host=127.0.0.1 port=${this.place.sqlPort} user=postgres password=${PASSWORD} dbname=postgres`
    return this.#run('psql', ['-XAt', '-c', statement, address])
  }

  /** Kills Patroni and all PostgreSQL processes with SIGKILL, like a power failure. */
  async kill(): Promise<void> {
    await killAll(this.#home)
  }

  async #run(program: string, args: readonly string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(program, args, this.#surroundings())
    return stdout.trim()
  }

  #surroundings(): Owner & { readonly cwd: string; readonly env: NodeJS.ProcessEnv } {
    return { ...OWNER, cwd: this.#home, env: { PATH: process.env['PATH'], HOME: this.#home, LC_ALL: 'C.UTF-8' } }
  }
}

function configuration({ scope, name, apiPort, sqlPort, hosts }: PatroniServer, home: string): unknown {
  const [api, sql] = [apiPort, sqlPort].map((port) => `127.0.0.1:${port}`)
  return {
    scope,
    name,
    restapi: { listen: api, connect_address: api },
    etcd3: { hosts },
    // The watchdog would reboot the machine.
    watchdog: { mode: 'off' },
    bootstrap: {
      // Patroni's minimum TTL, and the longest retry timeout that fits into it.
      dcs: { ttl: 20, loop_wait: 1, retry_timeout: 9 },
    },
    postgresql: {
      listen: sql,
      connect_address: sql,
      data_dir: join(home, 'data'),
      bin_dir: programs(),
      pgpass: join(home, 'pgpass'),
      authentication: {
        superuser: { username: 'postgres', password: PASSWORD },
        replication: { username: 'postgres', password: PASSWORD },
      },
      pg_hba: ['host all all 127.0.0.1/32 scram-sha-256', 'host replication all 127.0.0.1/32 scram-sha-256'],
      parameters: { unix_socket_directories: home, shared_buffers: '16MB', fsync: 'off' },
    },
  }
}

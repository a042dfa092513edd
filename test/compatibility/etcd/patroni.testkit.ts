/** PostgreSQL servers of Debian's packages that Patroni looks after. Each has all of its files in one directory. */
import { execFile, spawn, spawnSync } from 'node:child_process'
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { missing } from './etcd.testkit.ts'
import {
  give,
  killAll,
  makeDatabase,
  missingPostgres,
  OWNER,
  type Owner,
  PASSWORD,
  programs,
} from '../../support/postgres.testkit.ts'

export type PatroniServer = {
  /** The databases of one scope are copies of each other. */
  readonly scope: string
  readonly name: string
  readonly directory: string
  readonly apiPort: number
  readonly sqlPort: number
  /** Where Patroni finds etcd v3. */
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
    // Patroni reads YAML, of which JSON is a part.
    writeFileSync(file, JSON.stringify(configuration(place, this.#home)))
    give(this.#home, file)
  }

  /** The last lines of Patroni and PostgreSQL. */
  get said(): string {
    return this.#said
  }

  /**
   * Makes an empty database, which Patroni takes over if its scope has none. If Patroni itself made the first one
   * and did not hear Skein's answer in time, it would wait for ever, because it takes its own note in Skein for
   * another server's.
   */
  async create(): Promise<void> {
    await makeDatabase(this.#home)
  }

  start(): void {
    const child = spawn('patroni', ['patroni.json'], { ...this.#surroundings(), stdio: ['ignore', 'pipe', 'pipe'] })
    for (const output of [child.stdout, child.stderr])
      output.setEncoding('utf8').on('data', (text: string) => (this.#said = (this.#said + text).slice(-20_000)))
  }

  /** What its own API says it is; undefined while it is neither. */
  async role(): Promise<'primary' | 'replica' | undefined> {
    for (const role of ['primary', 'replica'] as const) {
      const answer = await fetch(`http://127.0.0.1:${this.place.apiPort}/${role}`).catch(() => undefined)
      await answer?.text()
      if (answer?.ok === true) return role
    }
    return undefined
  }

  /** Patroni calls it the primary a moment before. */
  async takesWrites(): Promise<boolean> {
    return (await this.role()) === 'primary' && (await this.sql('SELECT pg_is_in_recovery()')) === 'f'
  }

  async sql(statement: string): Promise<string> {
    const address = `host=127.0.0.1 port=${this.place.sqlPort} user=postgres password=${PASSWORD} dbname=postgres`
    return this.#run('psql', ['-XAt', '-c', statement, address])
  }

  /** SIGKILL to Patroni and all processes of PostgreSQL, as if the machine had lost its power. */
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
    // It would restart the machine.
    watchdog: { mode: 'off' },
    bootstrap: {
      // The shortest time to live that Patroni allows, and the most patience with a busy machine that fits into it.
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

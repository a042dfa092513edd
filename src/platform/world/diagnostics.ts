/** The structured logging interface. Logging never affects a server's behaviour. */

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'
export type LogFields = Readonly<Record<string, string | number | bigint | boolean | undefined>>

export interface Diagnostics {
  /** Logs one event: a short constant name in kebab-case, and fields. This costs little if the level is off. */
  log(level: LogLevel, event: string, fields?: LogFields): void
  /** Tells whether `log` at this level does anything. Ask before you compute fields that are expensive. */
  enabled(level: LogLevel): boolean
}

/** SQLite's FTS5 in this process, over an external content table. */
import { openSqlite } from '../node-sqlite.ts'
import type { Article } from './corpus.ts'

export type Fts5 = {
  /** Of the index alone. */
  readonly sizeBytes: number
  /** These return the articles' ids. */
  readonly newest: (input: string, limit: number) => readonly number[]
  readonly best: (input: string, limit: number) => readonly number[]
}

/** Undefined in a runtime without `node:sqlite`. `best` weights the title as Skein does. */
export async function openFts5(articles: readonly Article[]): Promise<Fts5 | undefined> {
  const db = await openSqlite(':memory:')
  if (db === undefined) return undefined
  const usedBytes = (): number =>
    Number(
      db
        .prepare(
          'select (page_count - freelist_count) * page_size as n from pragma_page_count, pragma_freelist_count, pragma_page_size',
        )
        .all()[0]?.['n'],
    )
  db.exec('create table articles (id integer primary key, title text, body text)')
  const insert = db.prepare('insert into articles values (?, ?, ?)')
  for (const { id, title, body } of articles) insert.run(id, title, body)
  const bytesBefore = usedBytes()
  db.exec("create virtual table words using fts5(title, body, content = 'articles', content_rowid = 'id')")
  db.exec("insert into words (words) values ('rebuild')")

  const ordered = (order: string): Fts5['best'] => {
    const select = db.prepare(`select rowid, title, body from words where words match ? order by ${order} limit ?`)
    return (input, limit) => select.all(matchOf(input), limit).map((row) => Number(row['rowid']))
  }
  return { sizeBytes: usedBytes() - bytesBefore, newest: ordered('rowid desc'), best: ordered('bm25(words, 5, 1)') }
}

/** All words, the last as a prefix. */
const matchOf = (input: string): string => `"${input.split(' ').join('" "')}" *`

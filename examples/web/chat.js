// A chat and a small dashboard, on the topic whose ticket is in the link's fragment, which a browser sends to no server.
// `make demo-web` serves it.

import { Node, Ticket } from './dtt-web/index.js';

const MAX_LINES = 500;
const MAX_VALUES = 50;
const $ = (id) => document.getElementById(id);

/** Strings among the children become text, never markup. */
function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** Anybody can take any nick, so the id stands beside it. */
const who = (nick, id) => [element('bdi', String(nick).slice(0, 64)), element('small', id.slice(0, 6))];

function show(className, text, author = []) {
  const line = Object.assign(element('li', ...author, element('p', String(text).slice(0, 2000))), { className });
  $('lines').append(line);
  if ($('lines').children.length > MAX_LINES) $('lines').firstChild.remove();
  line.scrollIntoView();
}

function showState(textContent, className = '') {
  Object.assign($('state'), { textContent, className });
}

function showMessage({ content, author }) {
  try {
    const { nick = '', text = '' } = JSON.parse(new TextDecoder().decode(content));
    show('', text, who(nick, author));
  } catch {
    show('notice', `${author.slice(0, 6)} sent something that is no line of a chat`);
  }
}

async function showMembers(topic) {
  const members = new Map();
  for await (const { type, member } of topic.memberChanges()) {
    if (type === 'memberLeft') members.delete(member.id);
    else members.set(member.id, element('li', ...who(member.nick, member.id)));
    $('members').replaceChildren(...members.values());
  }
}

/** A watch begins with the present values, so a new tab needs no history. */
async function showValues(topic) {
  const rows = new Map();
  for await (const { key, content } of topic.watch('#')) {
    if (content === undefined) rows.delete(key);
    else if (rows.has(key) || rows.size < MAX_VALUES) {
      rows.set(key, element('div', element('dt', key), element('dd', new TextDecoder().decode(content).slice(0, 64))));
    }
    $('values').replaceChildren(...[...rows.keys()].sort().map((shown) => rows.get(shown)));
  }
}

/** A page over plain HTTP has no `navigator.clipboard`. */
async function copyLink() {
  if (navigator.clipboard) return navigator.clipboard.writeText(location.href);
  const field = Object.assign(element('input'), { value: location.href });
  document.body.append(field);
  field.select();
  const isCopied = document.execCommand('copy');
  field.remove();
  if (!isCopied) throw new Error('the browser does not allow it');
}

let isLooking = false;

/** Being alone is no error. A relay or a gateway that cannot be used is one. */
async function showSearch(topic) {
  showState('Looking for members');
  if (isLooking) return;
  isLooking = true;
  while (!topic.closed && topic.state !== 'joined') {
    await topic.joined({ timeout: 5000 }).catch(({ message }) => {
      if (topic.state === 'joined') return;
      if (/relay refuses|no relay takes|gateway/.test(message)) showState(message, 'failed');
      else showState('Nobody else is here yet. Share the link.');
    });
  }
  isLooking = false;
}

async function chat() {
  const ticket = location.hash ? new Ticket(location.hash.slice(1)) : Ticket.create();
  history.replaceState(null, '', `#${ticket}`);
  $('name').textContent = ticket.name ?? 'dtt chat';
  const node = await Node.start(await (await fetch('options.json')).json());
  $('nick').value = sessionStorage.nick ?? 'Guest';
  // The room may be empty, so closing waits for nobody.
  const topic = await node.join(ticket, { nick: $('nick').value, history: 50, delivery: { confirmOnClose: false } });

  $('nick').onchange = () => {
    sessionStorage.nick = $('nick').value;
    topic.setNick($('nick').value);
  };
  $('share').onclick = () =>
    copyLink().then(
      () => show('notice', 'The link is copied'),
      () => show('notice', `Copy this link: ${location.href}`),
    );
  $('form').onsubmit = (event) => {
    event.preventDefault();
    const line = { nick: $('nick').value, text: $('text').value, id: String(Date.now()) };
    $('text').value = '';
    topic.broadcast(JSON.stringify(line)).then(
      () => show('own', line.text),
      (error) => show('notice', `Not sent: ${error.message}`),
    );
  };
  $('send').disabled = false;
  void showMembers(topic);
  void showValues(topic);

  for await (const event of topic) {
    if (event.type === 'received') showMessage(event);
    else if (event.type === 'missed' || event.type === 'lagged') show('notice', 'Some messages are missing');
    else if (event.state === 'joined') showState('Connected', 'joined');
    else if (event.type === 'stateChanged') void showSearch(topic);
  }
}

addEventListener('hashchange', () => location.reload());
chat().catch((error) => showState(error.message, 'failed'));

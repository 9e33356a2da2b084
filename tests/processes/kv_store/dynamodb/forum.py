"""A PynamoDB application with indexes, optimistic locking, batches and transactions."""

import os
from datetime import timedelta

import pytest
from pynamodb import attributes, indexes
from pynamodb.connection import Connection
from pynamodb.exceptions import PutError, TransactWriteError
from pynamodb.models import Model
from pynamodb.transactions import TransactGet, TransactWrite

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]


class ByAuthor(indexes.GlobalSecondaryIndex):
    class Meta:
        projection = indexes.IncludeProjection(["votes"])

    author = attributes.UnicodeAttribute(hash_key=True)


class ByVotes(indexes.LocalSecondaryIndex):
    class Meta:
        projection = indexes.KeysOnlyProjection()

    topic = attributes.UnicodeAttribute(hash_key=True)
    votes = attributes.NumberAttribute(range_key=True)


class Post(Model):
    class Meta:
        table_name = "posts"
        host = ENDPOINT
        billing_mode = "PAY_PER_REQUEST"

    topic = attributes.UnicodeAttribute(hash_key=True)
    serial = attributes.NumberAttribute(range_key=True)
    author = attributes.UnicodeAttribute()
    votes = attributes.NumberAttribute()
    replies = attributes.ListAttribute(default=list)
    expires = attributes.TTLAttribute(null=True)
    version = attributes.VersionAttribute()
    by_author = ByAuthor()
    by_votes = ByVotes()


def move_vote(source, target):
    with TransactWrite(connection=Connection(host=ENDPOINT)) as transaction:
        transaction.update(Post.get("raft", source), actions=[Post.votes.add(-1)], condition=Post.votes > 0)
        transaction.update(Post.get("raft", target), actions=[Post.votes.add(1)])


Post.create_table(wait=True)
with Post.batch_write() as batch:
    for serial in range(60):
        batch.save(Post("raft", serial, author=f"user{serial % 3}", votes=serial, expires=timedelta(days=1)))
assert Post.count("raft", Post.serial.between(10, 19)) == 10
assert sorted(post.votes for post in Post.by_author.query("user1", page_size=7)) == list(range(1, 60, 3))
best = Post.by_votes.query("raft", scan_index_forward=False, limit=2, attributes_to_get=["author"])
assert [post.author for post in best] == ["user2", "user1"]
assert len(list(Post.batch_get([("raft", serial) for serial in range(120)]))) == 60

post, stale = Post.get("raft", 5), Post.get("raft", 5)
post.update(actions=[Post.replies.set(Post.replies.append(["first"]))])
assert post.replies == ["first"]
with pytest.raises(PutError, match="ConditionalCheckFailed"):
    stale.save()

move_vote(1, 2)
with pytest.raises(TransactWriteError) as canceled:
    move_vote(1, 2)
assert [reason and reason.code for reason in canceled.value.cancellation_reasons] == ["ConditionalCheckFailed", None]
with TransactGet(connection=Connection(host=ENDPOINT)) as snapshot:
    posts = [snapshot.get(Post, "raft", serial) for serial in (1, 2)]
assert [post.get().votes for post in posts] == [0, 3]
Post.delete_table()
assert not Post.exists()

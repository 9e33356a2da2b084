"""The shop's HTTP API."""

import secrets
import uuid

from flask import Flask, abort, jsonify, request
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import HTTPException

import stores
import telemetry

PRICES_IN_CENTS = {"coffee": 450, "tea": 300}

app = Flask("shop")
telemetry.instrument(app)
stores.prepare()


def field(name: str) -> str:
    value = request.form.get(name, "")
    if not value.isalnum() or len(value) > 64:
        abort(400, f"{name} must have 1 to 64 letters or digits")
    return value


def current_customer() -> str:
    return stores.load_session(request.cookies.get("session", "")) or abort(401, "log in first")


@app.get("/")
def catalog() -> ResponseReturnValue:
    return PRICES_IN_CENTS


@app.post("/login")
def login() -> ResponseReturnValue:
    session, customer = secrets.token_urlsafe(), field("customer")
    stores.save_session(session, customer)
    response = jsonify(customer=customer)
    response.set_cookie("session", session, httponly=True, samesite="Strict")
    return response


@app.post("/orders")
def place_order() -> ResponseReturnValue:
    customer, item = current_customer(), field("item")
    if item not in PRICES_IN_CENTS:
        abort(400, f"item must be one of {', '.join(PRICES_IN_CENTS)}")
    if not stores.may_order(customer):
        abort(429, "too many orders; try again later")
    order = {"id": uuid.uuid4().hex, "customer": customer, "item": item, "cents": PRICES_IN_CENTS[item]}
    stores.save_order({**order, "job": stores.submit_invoice(order)})
    stores.publish_order(order)
    return order, 201


@app.get("/orders")
def list_orders() -> ResponseReturnValue:
    return [
        {"id": order["id"], "item": order["item"], "invoice": stores.invoice(order["job"])}
        for order in stores.orders_of(current_customer())
    ]


@app.get("/total")
def total() -> ResponseReturnValue:
    return {"cents": stores.total_of(current_customer())}


@app.errorhandler(HTTPException)
def error_as_json(error: HTTPException) -> ResponseReturnValue:
    return {"error": error.description}, error.code or 500
